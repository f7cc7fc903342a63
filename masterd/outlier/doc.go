// Package outlier finds workers on which work fails although it succeeds on others. Such a worker is
// always the emptiest, so it would otherwise attract and fail the whole queue.
//
// The leader's scheduling loop calls Detector.Decide before each pass, and Detector.Admit after it.
// masterd/simtest/outlier_examples_test.go has an example of each rule, and DESIGN.md follows one through the code.
//
// Terms:
//
//   - A tick is a time on the cluster clock, in ms.
//   - A failure is a process that cannot start, or exits with an error within seconds. A success is one
//     that exits with code 0, or outlives those seconds. A later crash is neither.
//   - A streak is one user's failures in a row on one worker. It is complete at that user's limit, usually
//     three, and the user then avoids the worker. The user's next success on the worker ends it.
//   - A streak is paused while it is not complete, but would be if the user's processes that are starting on
//     the worker failed too. The user avoids the worker until their outcome is known.
//   - A streak is confirmed once the worker is shown to be to blame, and not the user: after the streak has
//     begun, a command succeeds on another worker, and fails on this one at the same time or later. A success
//     from before the streak does not count. streak.confirmedByFailure has a second way, after a trial.
//   - A retest lets a user back on the worker for one more failure. It decides whether a success elsewhere
//     came from a better worker or from a fixed mistake.
//   - A worker has an all-users streak while several users fail on it. If that is confirmed, the worker is
//     set aside, and gets no placements.
//   - An exclusion (model.WorkerExclusion) is the part of a streak that is replicated, and that the scheduler
//     obeys. Its scope is one user or all users.
//   - A trial is the one process that an excluded worker gets after a wait, to see whether it was repaired.
//     An exclusion is OnTrial while its trial is due, and no longer once that process is placed.
//   - To avoid a worker is to use it only for work that no other worker could run.
package outlier
