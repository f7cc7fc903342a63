package outlier

import (
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
)

const (
	// maxStreakLimit is the most failures that a streak needs to be complete, however flaky its user's work is.
	maxStreakLimit = 20
	// chanceOfFalseStreak is how unlikely a complete streak must be on a healthy worker.
	chanceOfFalseStreak = 0.002
	// outcomeWeight is the weight of the latest outcome in userRecord.failureRate.
	outcomeWeight = 0.1
)

// streak is the failures in a row of one user, or of all users, on one worker.
type streak struct {
	// WorkerExclusion is the part that is replicated. Its UntilTick is 0 until the streak is complete, and then
	// the time of the next trial. The other fields are lost in a failover.
	model.WorkerExclusion

	recentFailures     []process // the latest failures of the streak
	successesElsewhere []process // the user's latest successes on other workers since it began
	lastFailureTick    int64
	// workerKind is the work.workerKind of the latest failure, or "" if an earlier leader saw that failure.
	workerKind string
	// failuresSinceAnySuccess is like Failures, but any user's success on the worker resets it. Only these
	// failures count towards excluding all users.
	failuresSinceAnySuccess int
	// retestLimit is the value of Failures that completes the streak again after a retest has begun, or 0.
	retestLimit int
	// paused is set while the streak is not complete, but would be if the user's work that is starting on the
	// worker failed too. The user is then excluded until the outcome of that work is known.
	paused bool
	// replicated is set if the worker had the streak's exclusion at its last review.
	replicated bool
}

// isComplete reports whether the streak has reached its limit, so that only a trial can end its exclusion.
func (s *streak) isComplete() bool { return s.UntilTick > 0 }

// isCompleteOrPaused reports whether the replicated state should have an exclusion for the streak.
func (s *streak) isCompleteOrPaused() bool { return s.isComplete() || s.paused }

// trialIsDue reports whether the streak, which may be nil, has waited long enough and has yet to get its trial.
func (s *streak) trialIsDue() bool { return s != nil && s.OnTrial }

// excludesNow reports whether the streak keeps work off the worker. Its exclusion does not while a trial is due.
func (s *streak) excludesNow() bool { return s.isCompleteOrPaused() && !s.trialIsDue() }

// exclusion returns what to replicate for the streak. A pause is never reported as confirmed, because it is
// only a precaution, and confirmed exclusions raise an alarm.
func (s *streak) exclusion() model.WorkerExclusion {
	exclusion := s.WorkerExclusion
	if s.paused {
		exclusion.Confirmed = false
	}
	return exclusion
}

// inRetest reports whether the user is back on the worker for a retest, and has not failed there since.
func (s *streak) inRetest() bool { return s.Failures < s.retestLimit }

// userSucceededElsewhere reports whether the user's work has succeeded on another worker since the streak began.
// If not, the work itself may be broken. Confirmed implies such a success, even if a failover has lost the list.
func (s *streak) userSucceededElsewhere() bool { return s.Confirmed || len(s.successesElsewhere) > 0 }

// addFailure extends the streak, and confirms it if this failure shows that the worker is to blame.
func (s *streak) addFailure(failure process, now int64) {
	if s.confirmedByFailure(failure) {
		s.Confirmed = true
	}
	s.recentFailures = appendRecent(s.recentFailures, failure)
	s.Failures++
	s.failuresSinceAnySuccess++
	s.Latest = failure.job
	s.SinceTick = min(s.SinceTick, failure.placedTick)
	s.lastFailureTick = now
}

// confirmedByFailure reports whether a new failure shows that the worker is to blame. It does if the same
// command has succeeded on another worker since the streak began.
//
// Some users never run the same command twice. For them it is enough that a new command fails after a trial
// has begun, while their other work succeeds elsewhere. A command that has failed here before does not count,
// because the user may just be repeating a mistake.
func (s *streak) confirmedByFailure(failure process) bool {
	for _, success := range s.successesElsewhere {
		if onlyWorkerDiffers(failure, success) {
			return true
		}
	}
	newCommand := !slices.ContainsFunc(s.recentFailures, func(earlier process) bool {
		return earlier.commandHash == failure.commandHash
	})
	return s.Trials > 0 && newCommand && len(s.successesElsewhere) > 0
}

// addSuccessElsewhere records that the user of an unconfirmed streak has succeeded on another worker. If one
// of the failures differs from that success only in the worker, the streak is confirmed.
//
// Otherwise the user has probably fixed a mistake, and should not have to avoid a healthy worker. So a
// complete streak gets a retest: its exclusion ends, and one more failure brings it back. There is only one
// retest, and none after a trial, because on a broken worker each costs a job.
func (s *streak) addSuccessElsewhere(success process) {
	s.successesElsewhere = appendRecent(s.successesElsewhere, success)
	for _, failure := range s.recentFailures {
		if onlyWorkerDiffers(failure, success) {
			s.Confirmed = true
			return
		}
	}
	hadSecondChance := s.Trials > 0 || s.retestLimit > 0
	if s.isComplete() && !hadSecondChance {
		s.retestLimit = s.Failures + 1
		s.UntilTick = 0
		s.OnTrial = false
	}
}

// appendRecent returns the last maxStreakLimit processes of list, followed by p.
// A streak can last for days, and its memory must not grow with the user's jobs.
func appendRecent(list []process, p process) []process {
	if len(list) > maxStreakLimit {
		list = list[len(list)-maxStreakLimit:]
	}
	return append(list, p)
}

// userRecord is what the Detector knows of a user whose work has failed somewhere.
type userRecord struct {
	streaks         map[model.WorkerID]*streak // the same streaks as in Detector.streaks
	lastFailureTick int64
	// failureRate is the share of the user's processes that fail by themselves, as a moving average from 0 to
	// 1. A failure enters it only when the user later succeeds on the same worker, which shows that the
	// worker was not the cause.
	failureRate float64
	// failsEverywhere is set when the user's work has failed on most workers, until the user's next success.
	failsEverywhere bool
}

// streakLimit returns how many failures in a row make the user avoid a worker. That is three, unless the
// user's work fails so often that three in a row would happen by chance. The limit is the shortest streak
// whose chance is below chanceOfFalseStreak: 6 for a failure rate of 30%, and 9 for 50%.
func (u *userRecord) streakLimit() int {
	rate := min(u.failureRate, 0.9) // at a rate of 1, no streak would be unlikely
	// This solves rate^length = chanceOfFalseStreak. It is 0 for a rate of 0.
	length := math.Ceil(math.Log(chanceOfFalseStreak) / math.Log(rate))
	return max(model.QuickFailuresLimit, int(min(length, maxStreakLimit)))
}

// countOwnFailures moves failureRate towards 1, by outcomeWeight for each of n failures that the user's work
// has caused itself.
func (u *userRecord) countOwnFailures(n int) {
	successRate := (1 - u.failureRate) * math.Pow(1-outcomeWeight, float64(n))
	u.failureRate = 1 - successRate
}

// countSuccess moves failureRate towards 0 by outcomeWeight.
func (u *userRecord) countSuccess() { u.failureRate *= 1 - outcomeWeight }
