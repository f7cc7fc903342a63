package tasksched

import (
	"fmt"
	"io"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Task is a command to run on an executor. Its slices are not copied and must not be modified until the
// result arrives.
type Task struct {
	Argv []string
	Env  []string // "NAME=value"
	Dir  string   // absolute path; defaults to a fresh directory
	// Timeout limits the run time. Zero means no limit.
	Timeout time.Duration
	// Files are written into the task's directory before it starts.
	Files []model.File
	// Return names files, relative to the task's directory, to deliver in Result.Files. If one is
	// missing or they exceed wire.MaxReturnBytes, a successful process gets the outcome FAILED.
	Return []string
	// DirInode is as in wire.ExecTask.
	DirInode uint64
	// Retry marks the resubmission of a failed task. It runs before new tasks and is exempt from
	// MaxQueued.
	Retry bool
	// FailedOn is Result.FailedOn of the previous try. The task runs on another worker if possible.
	FailedOn []model.WorkerID
	// Tag is an opaque value returned in the Result.
	Tag any
}

// Result is the outcome of a task; each task has exactly one.
type Result struct {
	wire.TaskResult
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
	if len(t.Argv) == 0 || t.Argv[0] == "" {
		return fmt.Errorf("submit task: %w: Argv is required", model.ErrInvalid)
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
	if size > wire.MaxTaskBytes {
		return fmt.Errorf("submit task: %w: arguments and environment total %d bytes, limit is %d",
			model.ErrTooLarge, size, wire.MaxTaskBytes)
	}
	size = 0
	for i := range t.Files {
		size += len(t.Files[i].Name) + len(t.Files[i].Data)
	}
	if size > MaxTaskFileBytes {
		return fmt.Errorf("submit task: %w: files total %d bytes, limit is %d",
			model.ErrTooLarge, size, MaxTaskFileBytes)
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
	spec      wire.ExecTask
	tag       any
	state     taskState
	cancelled bool
	retry     bool
	pauses    bool // counted in loop.pauses while its output is fetched
	reruns    int
	losses    int            // the reruns that preemption did not cause
	executor  *executorEntry // nil unless assigned
	// prev and next link the executor's task list.
	prev, next *task
	past       *history // nil until an attempt fails
}

// newTask returns the record of t. The ID is assigned on submission.
func newTask(t *Task) *task {
	timeout := t.Timeout.Milliseconds()
	if t.Timeout > 0 && timeout == 0 {
		timeout = 1
	}
	rec := &task{tag: t.Tag, retry: t.Retry, spec: wire.ExecTask{
		Attempt: 1, TimeoutMs: timeout, Argv: t.Argv, Env: t.Env, Dir: t.Dir, Files: t.Files, Return: t.Return,
		DirInode: t.DirInode,
	}}
	if len(t.FailedOn) > 0 {
		rec.history().failedOn = t.FailedOn
	}
	return rec
}

// bytes returns the size of the task's files.
func (rec *task) bytes() int {
	n := 0
	for i := range rec.spec.Files {
		n += len(rec.spec.Files[i].Data)
	}
	return n
}

// Spill identifies an output stream that is too long to fit in a result.
type Spill struct {
	Task    wire.TaskID
	Attempt int
	Tag     any // Task.Tag
	Stderr  bool
	Bytes   int64 // stream length reported by the executor
}
