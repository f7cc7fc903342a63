package web

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// logTail names the process whose output a job's page shows. The page does not read the log, so no worker can
// delay it. hearth.js fetches the ends of both streams, because PySpark prints its traceback to stdout.
type logTail struct {
	Process api.ExecutorView
	Whose   string // such as "executor 3"
	// DriverElsewhere is set if the job has a driver that Hearth has not started, and whose output it lacks.
	DriverElsewhere bool
}

// logTailOf chooses the latest attempt of a cluster-mode driver, or else one executor. It returns false if
// no process has been launched, or if the viewer may not read logs: api.Reader has then removed their paths.
func logTailOf(job api.JobView) (logTail, bool) {
	if job.Driver != nil {
		attempt, ok := lastWhere(job.Attempts, hasLog)
		whose := "the driver"
		if job.Attempt > 1 {
			whose = fmt.Sprintf("the driver's attempt %d", attempt.ID)
		}
		return logTail{Process: attempt, Whose: whose}, ok
	}
	e, ok := tailedExecutor(job)
	whose := fmt.Sprintf("executor %d", e.ID)
	if job.Batch != nil && job.Completions > 1 {
		whose += fmt.Sprintf(" (index %d)", e.JobIndex)
	}
	hasDriver := job.Kind == model.KindSpark || job.Kind == model.KindTasks
	return logTail{Process: e, Whose: whose, DriverElsewhere: hasDriver}, ok
}

// tailOrNil is logTailOf for a template.
func tailOrNil(job api.JobView) *logTail {
	if tail, ok := logTailOf(job); ok {
		return &tail
	}
	return nil
}

// tailedExecutor prefers the oldest running executor, so that the choice is stable. Without one, or in a crash
// loop, it prefers the latest failure, unless the job has recovered from it.
func tailedExecutor(job api.JobView) (api.ExecutorView, bool) {
	running := func(e api.ExecutorView) bool { return hasLog(e) && !e.Terminal }
	if i := slices.IndexFunc(job.Executors, running); i >= 0 && !job.Terminal && !job.Crashing {
		return job.Executors[i], true
	}
	failed := func(e api.ExecutorView) bool { return hasLog(e) && e.Cause == model.CauseApp }
	if e, ok := lastWhere(job.Executors, failed); ok && job.State != model.JobFinished {
		return e, true
	}
	return lastWhere(job.Executors, hasLog)
}

// ProgressPath returns where hearth.js reads the progress of a running driver, or "" if there is none that the viewer
// may read.
func (b jobBody) ProgressPath() string {
	if b.Tail == nil || b.Tail.Process.Terminal || !model.IsDriver(b.Tail.Process.Job) {
		return ""
	}
	return "/v1" + LogPath(b.Tail.Process.Job, b.Tail.Process.ID, string(api.LogProgress))
}

func hasLog(e api.ExecutorView) bool { return e.StdoutPath != "" }

func lastWhere(list []api.ExecutorView, matches func(api.ExecutorView) bool) (api.ExecutorView, bool) {
	for _, e := range slices.Backward(list) {
		if matches(e) {
			return e, true
		}
	}
	return api.ExecutorView{}, false
}
