package tasksched

import (
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/hearthd/hearth/model"
)

// Task is a unit of work: either a process (Argv) or a call to a registered function (Function).
type Task struct {
	// Function and Argument describe a call; Env, Dir, Files and Return apply only to processes.
	// Argument is not copied and must not be modified until the result arrives.
	Function string
	Argument []byte
	Argv     []string
	Env      []string // "NAME=value"
	Dir      string   // absolute path; defaults to a fresh directory
	// Timeout limits the run time. Zero means no limit.
	Timeout time.Duration
	// Files are written into the task's directory before it starts. Their data
	// is not copied and must not change.
	Files []model.File
	// Return names files, relative to the task's directory, to deliver in Result.Files. If one is
	// missing or they exceed model.MaxReturnBytes, a successful process gets the outcome FAILED.
	Return []string
	// Profile is the number of the executor profile to run on; 0 is the default profile.
	Profile int
	// Locality, if set, lists preferred executors.
	Locality *Locality
	// Retry marks the resubmission of a failed task. It runs before new tasks and is exempt from
	// MaxQueued.
	Retry bool
	// FailedOn is Result.FailedOn of the previous try. The task runs on another worker if possible.
	FailedOn []model.WorkerID
	// Tag is an opaque value returned in the Result.
	Tag any
}

// Result is the outcome of a task; each task has exactly one. A successful call has Outcome DONE
// and a Value. Other outcomes have an Error.
type Result struct {
	model.TaskResult
	Tag    any
	Reruns int    // times the task was rerun after executor loss
	Host   string // host that ran the task
	Worker model.WorkerID
	// FailedOn lists the workers on which a failed task has failed so far. Pass it to the retry.
	FailedOn []model.WorkerID
	// StdoutFile and StderrFile are the writers that Config.Spill opened for long output. They hold
	// the entire stream, and the consumer must close them. They are nil if nothing was spilled.
	StdoutFile io.WriteCloser
	StderrFile io.WriteCloser
	// Files holds the files named by Task.Return that the process left behind.
	Files []model.File
	// OutputErr is set if spilled output or Files is incomplete.
	OutputErr error
	// Paused means that dispatch is suspended until Resume is called; see Config.Pause.
	Paused bool
}

// check validates t. Errors wrap model.ErrInvalid or model.ErrTooLarge.
func (t *Task) check() error {
	switch {
	case t.Function != "":
		if err := t.checkCall(); err != nil {
			return err
		}
	case len(t.Argv) == 0 || t.Argv[0] == "":
		return fmt.Errorf("submit task: %w: Argv or Function is required", model.ErrInvalid)
	case t.Argument != nil:
		return fmt.Errorf("submit task: %w: Argument requires Function", model.ErrInvalid)
	}
	if t.Locality != nil {
		if err := t.Locality.check(); err != nil {
			return err
		}
	}
	if t.Profile < 0 || t.Profile > MaxProfile {
		return fmt.Errorf("submit task: %w: profile %d: must be between 0 and %d", model.ErrInvalid, t.Profile, MaxProfile)
	}
	if t.Timeout < 0 {
		return fmt.Errorf("submit task: %w: timeout %s is negative", model.ErrInvalid, t.Timeout)
	}
	size := len(t.Dir)
	for _, list := range [][]string{t.Argv, t.Env, t.Return} {
		for _, s := range list {
			size += len(s)
		}
	}
	if size > model.MaxTaskBytes {
		return fmt.Errorf("submit task: %w: arguments and environment total %d bytes, limit is %d", model.ErrTooLarge, size, model.MaxTaskBytes)
	}
	size = 0
	for i := range t.Files {
		size += len(t.Files[i].Name) + len(t.Files[i].Data)
	}
	if size > MaxTaskFileBytes {
		return fmt.Errorf("submit task: %w: files total %d bytes, limit is %d", model.ErrTooLarge, size, MaxTaskFileBytes)
	}
	return nil
}

func (t *Task) checkCall() error {
	switch {
	case t.Argv != nil || t.Env != nil || t.Dir != "" || t.Files != nil || t.Return != nil:
		return fmt.Errorf("submit task: %w: function %.80q: a call cannot set Argv, Env, Dir, Files or Return", model.ErrInvalid, t.Function)
	case len(t.Function) > model.MaxFunctionName:
		return fmt.Errorf("submit task: %w: function name is %d bytes, limit is %d", model.ErrTooLarge, len(t.Function), model.MaxFunctionName)
	case !utf8.ValidString(t.Function):
		return fmt.Errorf("submit task: %w: function %q: the name is not UTF-8", model.ErrInvalid, t.Function)
	case len(t.Argument) > MaxArgument:
		return fmt.Errorf("submit task: %w: function %.80q: argument is %d bytes, limit is %d",
			model.ErrTooLarge, t.Function, len(t.Argument), MaxArgument)
	}
	return nil
}

type taskState int

const (
	taskQueued   taskState = iota
	taskRunning            // assigned to an executor; counts against its window
	taskFetching           // finished; spilled output is being fetched
	taskFinished           // result delivered; no longer in loop.tasks
)

// task is the scheduler's record of a Task. The loop owns it after submission.
type task struct {
	spec      model.ExecTask
	tag       any
	profile   int
	state     taskState
	cancelled bool
	retry     bool
	pauses    bool // counted in loop.pauses while its output is fetched
	reruns    int
	owner     *executorEntry // nil unless assigned
	// prev and next link the owner's task list.
	prev, next *task
	locality   *localityTask
	past       *history // nil until an attempt fails
}

// fill initializes a zeroed record. The ID is assigned on submission.
func (rec *task) fill(t *Task) {
	timeout := t.Timeout.Milliseconds()
	if t.Timeout > 0 && timeout == 0 {
		timeout = 1
	}
	rec.tag, rec.profile, rec.retry = t.Tag, t.Profile, t.Retry
	s := &rec.spec
	s.Attempt, s.TimeoutMs, s.Function, s.Argument = 1, timeout, t.Function, t.Argument
	if t.Function == "" {
		s.Argv, s.Env, s.Dir, s.Files, s.Return = t.Argv, t.Env, t.Dir, t.Files, t.Return
	}
	if len(t.FailedOn) > 0 {
		rec.history().failedOn = t.FailedOn
	}
	if t.Locality != nil {
		rec.locality = newLocalityTask(rec, t.Locality)
	}
}

func (rec *task) isCall() bool { return rec.spec.Function != "" }

// bytes returns the size of the task's argument and files.
func (rec *task) bytes() int {
	n := len(rec.spec.Argument)
	for i := range rec.spec.Files {
		n += len(rec.spec.Files[i].Data)
	}
	return n
}

// Spill identifies an output stream that is too long to fit in a result.
type Spill struct {
	Task    model.TaskID
	Attempt int
	Tag     any // Task.Tag
	Stderr  bool
	Bytes   int64 // stream length reported by the executor
}
