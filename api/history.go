package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// HistoryRequest filters the history. Zero fields match everything.
type HistoryRequest struct {
	User    string
	Name    string // a substring
	Queue   string
	State   string
	SinceMs int64 // earliest termination, in ms since 1970
	Page
	// Merge lists jobs. A cluster-mode driver and its applications are then one record, which appears when the
	// driver has terminated. It has an application's state, and Name matches any of its names.
	Merge bool
}

// Validate checks the state. Errors wrap ErrInvalid.
func (r HistoryRequest) Validate() error {
	if r.Merge && r.State != "" && !model.JobState(r.State).Terminal() {
		final := slices.DeleteFunc(model.JobStates(), func(s model.JobState) bool { return !s.Terminal() })
		return fmt.Errorf("%w: state %.64q: must be one of %v", model.ErrInvalid, r.State, final)
	}
	if r.State != "" && !model.JobState(r.State).Terminal() && !driverstate.State(r.State).Terminal() {
		final := slices.DeleteFunc(driverstate.All(), func(s driverstate.State) bool { return !s.Terminal() })
		return fmt.Errorf("%w: state %.64q: must be one of %v",
			model.ErrInvalid, r.State, append(final, driverstate.State(model.JobUnknown)))
	}
	return nil
}

// StateOf returns the state that the response shows for rec. Without Merge, a driver has Standalone's state, which
// tells ERROR from FAILED.
func (r HistoryRequest) StateOf(rec *model.HistoryRecord) string {
	if rec.Errored && !r.Merge {
		return string(driverstate.Error)
	}
	return string(rec.Outcome())
}

// Matches reports whether rec passes the filters.
func (r HistoryRequest) Matches(rec *model.HistoryRecord) bool {
	passes := func(filter, value string) bool { return filter == "" || filter == value }
	sameFields := passes(r.User, rec.User) && passes(r.Queue, rec.Queue) && passes(r.State, r.StateOf(rec))
	return sameFields && strings.Contains(rec.Name, r.Name) && rec.EndedWall >= r.SinceMs
}

// HistoryView is one page of the history, and the output of `hearth history`.
type HistoryView struct {
	Version   int                 `json:"version"`
	Staleness Staleness           `json:"staleness"`
	Records   []HistoryRecordView `json:"records"` // the latest termination first
	// NextPageToken is as in Page.
	NextPageToken string `json:"next_page_token"`
	// Full is set if the history holds history_max_records, so that records expire early. If the request names a
	// user, it is set only if that user has enough records to have lost some.
	Full bool `json:"full"`
	// OldestAt is when the oldest record terminated: that of the user whom the request names, or else that of the whole
	// history. In a full history, it is then that of the user with the most records. Other users may have older ones.
	OldestAt string `json:"oldest_at"`
}

// HistoryRecordView is one terminated job.
type HistoryRecordView struct {
	ID          string        `json:"id"`
	Name        string        `json:"name"`
	User        string        `json:"user"`
	Queue       string        `json:"queue"`
	State       string        `json:"state"`
	Reason      string        `json:"reason"`
	ExitCode    int           `json:"exit_code"`
	SubmittedAt string        `json:"submitted_at"`
	StartedAt   string        `json:"started_at"`
	EndedAt     string        `json:"ended_at"`
	ElapsedMs   int64         `json:"elapsed_ms"` // from the first placement; 0 if there was none
	CoreMs      int64         `json:"core_ms"`
	MemoryMiBMs int64         `json:"memory_mib_ms"`
	Footprint   FootprintView `json:"footprint"`
	Kind        model.Kind    `json:"kind"`
	HistoryURL  string        `json:"history_url"` // as in JobView and DriverView
	// Driver is the cluster-mode driver that submitted an application, if any.
	Driver model.JobID `json:"driver,omitempty"`
	// Apps lists the applications that HistoryRequest.Merge has added to a driver, the latest first. It has at
	// most MaxListedApps, but the totals count all.
	Apps []model.JobID `json:"apps,omitempty"`
	// AppName is as in JobView.
	AppName string `json:"app_name,omitempty"`
	// ScheduledTime is as in ProcessView.
	ScheduledTime string `json:"scheduled_time,omitempty"`
	// DriverCores, DriverMemoryMiB and DriverCoreMs are the driver's part of the peaks and of CoreMs. They are
	// set with Apps.
	DriverCores     int   `json:"driver_cores,omitempty"`
	DriverMemoryMiB int64 `json:"driver_memory_mib,omitempty"`
	DriverCoreMs    int64 `json:"driver_core_ms,omitempty"`
}
