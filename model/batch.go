package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Environment variables of a job's executors.
const (
	EnvJobIndex = "HEARTH_JOB_INDEX" // 0 to HEARTH_JOB_COUNT-1
	EnvJobCount = "HEARTH_JOB_COUNT"
)

// Limits of a job.
const (
	// MaxRetries bounds JobSpec.Retries.
	MaxRetries = 100
	// MaxFailedIndexes is the number of failed indexes that a job lists. It counts the rest.
	MaxFailedIndexes = 1000
	// MaxWaitingRetries is the number of waiting retries at which a job stops starting new indexes.
	// Every log entry that changes the job copies and hashes them.
	MaxWaitingRetries = 1000
	// MaxWorkersTried is the number of workers that an index tries before it returns to the first.
	MaxWorkersTried = 16
	// MaxCrashes is the number of supervisor crashes after which an index fails.
	MaxCrashes = 5
	// RetryWaitMs is how long a retry waits for a different worker while the job runs on no other.
	RetryWaitMs = 10 * 1000
	// MaxRetryDelayMs bounds ProcessSpec.RetryDelayMs.
	MaxRetryDelayMs = 24 * 60 * 60 * 1000
	// The default retry delay of a scheduled run doubles from the first of these to the second. Nobody watches such a
	// run, so three retries should outlast the restart of a database.
	ScheduledRetryFirstMs = 30 * 1000
	ScheduledRetryMaxMs   = 5 * 60 * 1000
)

// BatchProgress is the progress of a job. Each of its indexes is either not
// started, delayed or waiting for a retry, held by one executor, succeeded (Job.Completed) or failed. While a
// gang is aborted, the indexes of its exited members are none of these.
type BatchProgress struct {
	Next          int          // lowest index that was never placed
	Waiting       []BatchIndex // oldest first
	Delayed       []BatchIndex // retries that join Waiting at their RetryTick
	Failed        int          // indexes that have no retry left
	FailedIndexes []int        // the first MaxFailedIndexes of them, sorted
	FirstFailure  string       `size:"0"` // describes the first of them
	Suspects      []Suspect
	Gang          *Gang // nil unless Policy.Gang
}

// BatchIndex is an unfinished index of a job. It is immutable.
type BatchIndex struct {
	Index      int
	Failures   int        // counted against JobSpec.Retries
	FailedOn   []WorkerID // workers that the next attempt avoids
	FailedTick int64
	Crashes    int   // attempts that were lost in a supervisor crash
	RetryTick  int64 // end of its latest retry delay, or 0
}

// Suspect is a worker on which a job has had failures since its last success there.
type Suspect struct {
	Worker    WorkerID
	Failures  int
	UntilTick int64 // end of its exclusion, or 0
}

// Clone returns a copy whose slices may be changed, or nil if j is nil.
func (j *BatchProgress) Clone() *BatchProgress {
	if j == nil {
		return nil
	}
	c := *j
	c.Waiting, c.Delayed = slices.Clone(j.Waiting), slices.Clone(j.Delayed)
	c.FailedIndexes = slices.Clone(j.FailedIndexes)
	c.Suspects = slices.Clone(j.Suspects)
	if j.Gang != nil {
		g := *j.Gang
		c.Gang = &g
	}
	return &c
}

// NextRetryTick returns when the first of the delayed retries may run, or 0 if there is none or j is nil.
func (j *BatchProgress) NextRetryTick() (tick int64) {
	if j == nil {
		return 0
	}
	for _, x := range j.Delayed {
		if tick == 0 || x.RetryTick < tick {
			tick = x.RetryTick
		}
	}
	return tick
}

// FormatIndexes formats sorted indexes as "1,4-7". If total is larger than their number, it says how
// many are not listed.
func FormatIndexes(list []int, total int) string {
	var parts []string
	for i := 0; i < len(list); i++ {
		first := list[i]
		for i+1 < len(list) && list[i+1] == list[i]+1 {
			i++
		}
		part := strconv.Itoa(first)
		if list[i] > first {
			part += "-" + strconv.Itoa(list[i])
		}
		parts = append(parts, part)
	}
	text := strings.Join(parts, ",")
	if total > len(list) {
		text += fmt.Sprintf(" and %d more", total-len(list))
	}
	return text
}
