package model

import (
	"fmt"
	"regexp"
	"strings"
)

// Limits of the history.
const (
	DefaultHistoryRetentionMs = 7 * 24 * 3600 * 1000
	MinHistoryRetentionMs     = 1000
	MaxHistoryRetentionMs     = 5 * 366 * 24 * 3600 * 1000
	DefaultHistoryMaxRecords  = 50_000
	MaxHistoryRecords         = 1_000_000
	// MaxHistoryReasonBytes bounds the reason in a HistoryRecord.
	MaxHistoryReasonBytes = 256
	// MaxUserSubmissionBytes bounds the submissions that the history keeps for one user, and MaxSubmissionBytes those
	// of all users.
	MaxUserSubmissionBytes = 16 << 20
	MaxSubmissionBytes     = 64 << 20
)

// HistoryRecord is the compact record of a terminated application or cluster-mode driver. It outlives the App
// or Driver record.
type HistoryRecord struct {
	ID        JobID // or a DriverID
	Name      string
	User      string
	Principal string
	Verified  bool // see Job.Verified
	Kind      Kind
	Queue     string
	Driver    DriverID // the cluster-mode driver that registered the application, if any
	Key       Secret   // see Driver.Key
	State     string   // an JobState or a DriverState
	Reason    string   `size:"256"`
	ExitCode  int
	// Cores and MemoryMiB are the request of one executor, or of the driver.
	Cores       int
	MemoryMiB   int64
	Completed   int
	Completions int
	// CoreMs and MemoryMiBMs sum each process's allocation times the time from placement to exit.
	CoreMs      int64
	MemoryMiBMs int64
	Footprint   Footprint
	// Last is the executor or attempt that exited last, or nil. FinishedCount counts the other
	// executors by cause. With NextExecutor they locate the logs.
	Last          *Executor
	FinishedCount map[Cause]int
	NextExecutor  ExecutorID
	// EventLogApp is Job.EventLogApp or Driver.EventLogApp.
	EventLogApp JobID
	// EventLog is set for an application that wrote one.
	EventLog *EventLog
	// SubmissionDigest identifies the owner and the submission, without its ScheduledTime. It is nil if the job cannot
	// run again. Of the records with one digest, only the latest has Submission, until MaxUserSubmissionBytes or
	// MaxSubmissionBytes drops it.
	SubmissionDigest []byte
	Submission       EncodedSubmission
	ScheduledTime    string

	SubmittedWall int64
	StartedWall   int64
	EndedWall     int64
	EndedTick     int64
	ChangeIndex   uint64
}

// MergedInto is Kind.MergedInto for the record. It returns "" for that of a driver.
func (rec *HistoryRecord) MergedInto() DriverID { return rec.Kind.MergedInto(rec.Driver) }

// Outcome is Job.Outcome for the record. For that of a driver, it returns State.
func (rec *HistoryRecord) Outcome() string { return string(JobState(rec.State).outcome(rec.ExitCode)) }

// AsJob returns the fields of the application that rec has kept.
func (rec *HistoryRecord) AsJob() *Job {
	return &Job{
		ID: rec.ID, Principal: rec.Principal, Verified: rec.Verified,
		State: JobState(rec.State), Reason: rec.Reason, ExitCode: rec.ExitCode,
		Spec: JobSpec{
			Name: rec.Name, User: rec.User, Kind: rec.Kind, Queue: rec.Queue, Driver: rec.Driver,
			Profile: Profile{Cores: rec.Cores, MemoryMiB: rec.MemoryMiB}, Completions: rec.Completions,
			ProcessSpec: ProcessSpec{ScheduledTime: rec.ScheduledTime},
		},
		Completed: rec.Completed, Footprint: rec.Footprint, ChangeIndex: rec.ChangeIndex,
		Finished: rec.finished(), FinishedCount: rec.FinishedCount, NextExecutor: rec.NextExecutor,
		SubmittedWall: rec.SubmittedWall, StartedWall: rec.StartedWall, EndedWall: rec.EndedWall,
	}
}

// AsDriver returns the fields of the driver that rec has kept.
func (rec *HistoryRecord) AsDriver() *Driver {
	d := &Driver{
		ID: DriverID(rec.ID), Key: rec.Key, Principal: rec.Principal, Verified: rec.Verified,
		State: DriverState(rec.State), Reason: rec.Reason, ExitCode: rec.ExitCode,
		Spec: DriverSpec{
			Name: rec.Name, User: rec.User, Queue: rec.Queue, Cores: rec.Cores, MemoryMiB: rec.MemoryMiB,
			ProcessSpec: ProcessSpec{ScheduledTime: rec.ScheduledTime},
		},
		Finished: rec.finished(), Footprint: rec.Footprint, EventLogApp: rec.EventLogApp, ChangeIndex: rec.ChangeIndex,
		SubmittedWall: rec.SubmittedWall, StartedWall: rec.StartedWall, EndedWall: rec.EndedWall,
	}
	if rec.Last != nil {
		d.Attempt, d.Worker = int(rec.Last.ID), rec.Last.Worker
	}
	return d
}

func (rec *HistoryRecord) finished() []*Executor {
	if rec.Last == nil {
		return nil
	}
	return []*Executor{rec.Last}
}

// EventLogApp returns the application's ID if it writes a Spark event log, and otherwise "".
func (a *Job) EventLogApp() JobID {
	if a.Spec.Spark != nil && a.Spec.Spark.EventLogDir != "" {
		return a.ID
	}
	return ""
}

// EventLogDir is the subdirectory of a cluster-mode driver's directory that has its event log by default.
const EventLogDir = ".hearth-events"

// MaxEventLogDirBytes bounds EventLog.Dir.
const MaxEventLogDirBytes = 512

// EventLog locates the Spark event log of a terminated application.
type EventLog struct {
	// Dir is the directory that the application chose. If it is empty, the log is archived with Attempt of the
	// application's driver.
	Dir     string
	Attempt int
	// Release is the application's Spark release, if it is known.
	Release string
}

// Archived reports whether l is a log in the masters' archive. l may be nil.
func (l *EventLog) Archived() bool { return l != nil && l.Dir == "" }

// HistoryURL returns the page of app on Spark's History Server, or "" if app or HistoryServerURL is empty.
func (s Settings) HistoryURL(app JobID) string {
	if s.HistoryServerURL == "" || app == "" {
		return ""
	}
	return strings.TrimRight(s.HistoryServerURL, "/") + "/history/" + string(app) + "/"
}

const maxHistoryServerURLBytes = 256

// historyServerURL replaces url.Parse, whose rules change between Go releases. All replicas must
// accept the same settings.
var historyServerURL = regexp.MustCompile(
	`^https?://(\w[\w.-]*|\[[[:xdigit:]:.]+\])(:[1-9]\d{0,4})?(/([\w.~:@+=,-]|%[[:xdigit:]]{2})*)*$`)

// validateHistoryServer does not quote the URL in its error, because it may contain a password.
func (s Settings) validateHistoryServer() error {
	url := s.HistoryServerURL
	valid := len(url) <= maxHistoryServerURLBytes && historyServerURL.MatchString(url)
	if url == "" || valid {
		return nil
	}
	return fmt.Errorf("%w: %s: must be empty or http[s]://HOST[:PORT][/PATH] in at most %d bytes, "+
		"such as http://history.example.org:18080", ErrInvalid, SettingHistoryServerURL, maxHistoryServerURLBytes)
}
