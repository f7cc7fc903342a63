package model

import (
	"fmt"
	"slices"
	"strings"
)

// Limits of the job history.
const (
	DefaultHistoryRetentionMs = 7 * 24 * 3600 * 1000
	MinHistoryRetentionMs     = 1000
	MaxHistoryRetentionMs     = 5 * 366 * 24 * 3600 * 1000
	DefaultHistoryMaxJobs     = 50_000
	MaxHistoryJobs            = 1_000_000
	// MaxJobReasonBytes bounds the reason in a JobRecord.
	MaxJobReasonBytes = 256
	// MaxHistoryPage bounds the jobs in one HistoryView.
	MaxHistoryPage = 1000
)

// JobRecord is the compact record of a terminated application or cluster-mode driver. It outlives the App
// or Driver record.
type JobRecord struct {
	ID        AppID // or a DriverID
	Name      string
	User      string
	Principal string
	Kind      Kind
	Queue     string
	Driver    DriverID // the cluster-mode driver that registered the application, if any
	Key       Secret   // see Driver.Key
	State     string   // an AppState or a DriverState
	Reason    string
	ExitCode  int
	// Cores and MemoryMiB are the request of one executor, or of the driver.
	Cores       int
	MemoryMiB   int64
	Completed   int
	Completions int
	// CoreMs and MemoryMiBMs sum each process's allocation times the time from placement to exit.
	CoreMs      int64
	MemoryMiBMs int64
	// Last is the executor or attempt that exited last, or nil. FinishedCount counts the other
	// executors by cause. With NextExecutor they locate the logs.
	Last          *Executor
	FinishedCount map[Cause]int
	NextExecutor  ExecutorID

	SubmittedWall int64
	StartedWall   int64
	EndedWall     int64
	EndedTick     int64
	ChangeIndex   uint64
}

// AsApp returns the fields of the application that j has kept.
func (j *JobRecord) AsApp() *App {
	return &App{
		ID: j.ID, Principal: j.Principal, State: AppState(j.State), Reason: j.Reason, ExitCode: j.ExitCode,
		Spec: AppSpec{
			Name: j.Name, User: j.User, Kind: j.Kind, Queue: j.Queue, Driver: j.Driver,
			Profile: Profile{Cores: j.Cores, MemoryMiB: j.MemoryMiB}, Completions: j.Completions,
		},
		Completed: j.Completed, ChangeIndex: j.ChangeIndex,
		Finished: j.finished(), FinishedCount: j.FinishedCount, NextExecutor: j.NextExecutor,
		SubmittedWall: j.SubmittedWall, StartedWall: j.StartedWall, EndedWall: j.EndedWall,
	}
}

// AsDriver returns the fields of the driver that j has kept.
func (j *JobRecord) AsDriver() *Driver {
	d := &Driver{
		ID: DriverID(j.ID), Key: j.Key, Principal: j.Principal, State: DriverState(j.State), Reason: j.Reason, ExitCode: j.ExitCode,
		Spec:     DriverSpec{Name: j.Name, User: j.User, Queue: j.Queue, Cores: j.Cores, MemoryMiB: j.MemoryMiB},
		Finished: j.finished(), ChangeIndex: j.ChangeIndex,
		SubmittedWall: j.SubmittedWall, StartedWall: j.StartedWall, EndedWall: j.EndedWall,
	}
	if j.Last != nil {
		d.Attempt, d.Worker = int(j.Last.ID), j.Last.Worker
	}
	return d
}

func (j *JobRecord) finished() []*Executor {
	if j.Last == nil {
		return nil
	}
	return []*Executor{j.Last}
}

// HistoryRequest filters the job history. Zero fields match everything.
type HistoryRequest struct {
	User    string
	Name    string // a substring
	Queue   string
	State   string
	SinceMs int64 // earliest termination, in ms since 1970
	// Before continues a listing: it is the last job of the previous page.
	Before AppID
	// Limit is the page size. 0 means MaxHistoryPage.
	Limit int
}

// Validate checks the state and the limit. Errors wrap ErrInvalid.
func (r HistoryRequest) Validate() error {
	if r.State != "" && !AppState(r.State).Terminal() && !DriverState(r.State).Terminal() {
		final := slices.DeleteFunc(DriverStates(), func(s DriverState) bool { return !s.Terminal() })
		return fmt.Errorf("%w: state %.64q: must be one of %v", ErrInvalid, r.State, append(final, DriverState(AppUnknown)))
	}
	if r.Limit < 0 || r.Limit > MaxHistoryPage {
		return fmt.Errorf("%w: limit %d: must be between 0 and %d", ErrInvalid, r.Limit, MaxHistoryPage)
	}
	return nil
}

// Matches reports whether j passes the filters.
func (r HistoryRequest) Matches(j *JobRecord) bool {
	return (r.User == "" || r.User == j.User) && (r.Queue == "" || r.Queue == j.Queue) && (r.State == "" || r.State == j.State) &&
		strings.Contains(j.Name, r.Name) && j.EndedWall >= r.SinceMs
}

// HistoryView is one page of the job history, and the output of `hearth history`.
type HistoryView struct {
	Version   int             `json:"version"`
	Staleness Staleness       `json:"staleness"`
	Jobs      []JobRecordView `json:"jobs"` // the latest termination first
	// More is set if the limit left out older jobs that match.
	More bool `json:"more"`
	// Full is set if the history holds history_max_jobs, so that jobs expire early.
	Full bool `json:"full"`
	// OldestAt is when the oldest job in the whole history terminated.
	OldestAt string `json:"oldest_at"`
}

// JobRecordView is one terminated application or driver.
type JobRecordView struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	User        string `json:"user"`
	Queue       string `json:"queue"`
	State       string `json:"state"`
	Reason      string `json:"reason"`
	ExitCode    int    `json:"exit_code"`
	SubmittedAt string `json:"submitted_at"`
	StartedAt   string `json:"started_at"`
	EndedAt     string `json:"ended_at"`
	ElapsedMs   int64  `json:"elapsed_ms"` // from the first placement; 0 if there was none
	CoreMs      int64  `json:"core_ms"`
	MemoryMiBMs int64  `json:"memory_mib_ms"`
}
