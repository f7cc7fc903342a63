package model

import "slices"

// This file has the terms with which Spark jobs of one priority share cores without losing tasks.
//
// A worker is overbooked while its processes have more cores than it offers. They then divide its CPU time by weight.
// Memory is never overbooked. An executor is paused while its driver gives it no new tasks, so that it can be
// preempted once its running tasks have ended.

// MaxBookedCores returns the most cores that the processes of a worker may have together.
func (o *Offer) MaxBookedCores() int { return 2 * o.Cores }

// ShareAfterMs returns how long a Spark job that is making progress waits before it takes cores from another one, and
// how long a worker stays overbooked before executors shrink. It is a minute by default, so short jobs disturb nobody.
func (s Settings) ShareAfterMs() int64 { return 12 * s.PreemptAfterMs }

// StartWaitMs returns how long a Spark job that finds no free memory for its start waits for executors that are already
// paused, before it kills running tasks. It is 40 s by default, so that the job still starts within a minute.
func (s Settings) StartWaitMs() int64 { return 8 * s.PreemptAfterMs }

// TaskGraceMs returns how long a paused executor may finish its tasks, and how long a job waits before it preempts a
// command of its own priority that would not run again. It is ten minutes by default.
func (s Settings) TaskGraceMs() int64 {
	const mostMs = 10 * 60 * 1000
	return min(60*s.PreemptGraceMs, mostMs)
}

// HandoverMs is added to the grace of a Victim with Handover.
const HandoverMs = 30_000

// PausesOption is among the JavaOpts of a Spark application whose driver can pause executors.
const PausesOption = "-Dspark.network.hearth.pauses=true"

// CanPause reports whether the job's driver can pause executors, and reports their Activity.
func (j *Job) CanPause() bool {
	return j.Spec.Spark != nil && slices.Contains(j.Spec.Spark.JavaOpts, PausesOption)
}

// Keeps says what a Spark job would lose with an executor, even after its tasks have had time to finish.
type Keeps string

// The values of Keeps. A driver need not report KeepsData for an executor of the full size.
const (
	KeepsNothing Keeps = ""
	// KeepsData stands for cached blocks, or shuffle output that is still needed.
	KeepsData Keeps = "data"
	// KeepsStream means that the job runs a streaming query, whose state the executor may hold.
	KeepsStream Keeps = "stream"
)

// Activity is what a Spark driver reports about one of its executors.
type Activity struct {
	Executor ExecutorID
	// Idle is set if the executor is paused, and the driver has received the results of all its tasks.
	Idle  bool
	Keeps Keeps
}

// Paused reports whether a live executor is paused for a preemption.
func (e *Executor) Paused() bool { return e.PausedTick > 0 && e.State.Live() }
