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

// HistoryRecord is the compact record of a terminated job. It outlives the Job record.
type HistoryRecord struct {
	ID        JobID
	Name      string
	User      string
	Principal string
	Verified  bool // see Job.Verified
	Kind      Kind
	Queue     string
	Driver    JobID  // the cluster-mode driver that registered the application, if any
	Key       Secret // see Job.Key
	State     JobState
	Errored   bool   // see Job.Errored
	Reason    string `size:"256"`
	ExitCode  int
	// Cores and MemoryMiB are the request of one executor, or of the driver.
	Cores       int
	MemoryMiB   int64
	Completed   int
	Completions int
	Restarts    int // see Job.Restarts
	// CoreMs and MemoryMiBMs sum each process's allocation times the time from placement to exit.
	CoreMs      int64
	MemoryMiBMs int64
	Footprint   Footprint
	// Last is the executor or attempt that exited last, or nil. FinishedCount counts the other
	// processes by cause. With NextExecutor they locate the logs.
	Last          *Executor
	FinishedCount map[Cause]int
	NextExecutor  ExecutorID
	// EventLogApp is Job.EventLogApp.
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
	SubmittedTick int64
	EndedTick     int64
	ChangeIndex   uint64
}

// MergedInto is Kind.MergedInto for the record.
func (rec *HistoryRecord) MergedInto() JobID { return rec.Kind.MergedInto(rec.Driver) }

// Outcome is Job.Outcome for the record.
func (rec *HistoryRecord) Outcome() JobState { return rec.State.outcome(rec.ExitCode) }

// AsJob returns the fields of the job that rec has kept.
func (rec *HistoryRecord) AsJob() *Job {
	j := &Job{
		ID: rec.ID, Key: rec.Key, Principal: rec.Principal, Verified: rec.Verified,
		State: rec.State, Errored: rec.Errored, Reason: rec.Reason, ExitCode: rec.ExitCode,
		Spec: JobSpec{
			Name: rec.Name, User: rec.User, Kind: rec.Kind, Queue: rec.Queue, Driver: rec.Driver,
			Profile: Profile{Cores: rec.Cores, MemoryMiB: rec.MemoryMiB}, Completions: rec.Completions,
			ProcessSpec: ProcessSpec{ScheduledTime: rec.ScheduledTime},
		},
		Completed: rec.Completed, Restarts: rec.Restarts, Footprint: rec.Footprint, ChangeIndex: rec.ChangeIndex,
		FinishedCount: rec.FinishedCount, NextExecutor: rec.NextExecutor,
		SubmittedWall: rec.SubmittedWall, StartedWall: rec.StartedWall, EndedWall: rec.EndedWall,
		SubmittedTick: rec.SubmittedTick,
	}
	if rec.Last != nil {
		j.Finished = []*Executor{rec.Last}
	}
	if j.IsDriver() && rec.Last != nil {
		j.Attempt, j.Worker, j.LatestEventLog = int(rec.Last.ID), rec.Last.Worker, rec.EventLogApp
	}
	return j
}

// EventLogApp returns the application that has the job's Spark event log: the job itself, or the latest application
// of a driver. It returns "" if there is no event log.
func (j *Job) EventLogApp() JobID {
	if j.Spec.Spark != nil && j.Spec.Spark.EventLogDir != "" {
		return j.ID
	}
	return j.LatestEventLog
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
