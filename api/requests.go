package api

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Request and response types of the client API. Package rpc/convert maps them to protobuf.

const (
	// MaxAuditResponse is the maximum number of lines in an AuditResponse.
	MaxAuditResponse = 10_000
	// MaxLogChunk is the maximum size of LogChunk.Data in bytes.
	MaxLogChunk = 256 << 10
	// maxNumber is the largest executor ID, profile ID or total that fits in the Raft log. The wire
	// format is wider, and a truncated ID would refer to a different executor.
	maxNumber = math.MaxInt32
	// maxListed limits each list of a SetTargetsRequest.
	maxListed = 1 << 16
)

// SubmitJobResponse identifies a newly submitted job.
type SubmitJobResponse struct {
	Job        model.JobID
	Token      model.Secret // authenticates an application's driver session
	Key        model.Secret // see model.Job.Key; only a master's Spark gateway receives it
	Sizing     string       // what the leader has chosen for the executors of a Spark driver; may be empty
	Warning    string       // names the secrets from the cluster's defaults that the owner lacks; may be empty
	Index      uint64
	LeaderAddr string
}

// FinishAppRequest is a driver's report of its application's final state.
type FinishAppRequest struct {
	App      model.JobID
	Token    model.Secret
	State    model.JobState // FINISHED, FAILED or UNKNOWN
	Reason   string
	ExitCode int
}

// KillExecutorsRequest lists executors to kill.
type KillExecutorsRequest struct {
	App       model.JobID
	Executors []model.ExecutorID
	Reason    string
}

// Validate checks that the IDs fit in the Raft log; the FSM checks that they exist. Errors wrap
// ErrInvalid.
func (r KillExecutorsRequest) Validate() error {
	for _, id := range r.Executors {
		if id < 0 || id > maxNumber {
			return fmt.Errorf("%w: executor %d: ID must be between 0 and %d", model.ErrInvalid, id, maxNumber)
		}
	}
	return nil
}

// SetTargetsRequest sets the target executor count per profile. Omitted profiles are unchanged.
type SetTargetsRequest struct {
	App      model.JobID
	Token    model.Secret
	Totals   map[int]int
	Profiles map[int]model.Profile
	// Kill lists executors that the driver no longer needs. IDs of terminated or unknown executors
	// are ignored.
	Kill []model.ExecutorID
	// If SetExcluded is true, Excluded replaces the list of workers on which the driver wants no new
	// executors. It expires after ExclusionMs. The request fails with ErrConflict if no other worker
	// could run the application.
	SetExcluded bool
	Excluded    []model.WorkerID
	// If SetInBarrier is true, InBarrier and AwaitsBarrier replace the fields of model.Job.
	SetInBarrier, InBarrier, AwaitsBarrier bool
	// Activities are a Spark driver's reports about its executors. Omitted executors are unchanged.
	Activities []model.Activity
}

// Validate checks that the IDs and totals fit in the Raft log; the FSM checks that the profiles
// exist. Errors wrap ErrInvalid.
func (r SetTargetsRequest) Validate() error {
	n := max(len(r.Totals), len(r.Profiles), len(r.Kill), len(r.Excluded), len(r.Activities))
	if n > maxListed {
		return fmt.Errorf("%w: %d profiles, executors or workers in one request: list at most %d",
			model.ErrInvalid, n, maxListed)
	}
	for id, n := range r.Totals {
		switch {
		case id < 0 || id > maxNumber:
			return fmt.Errorf("%w: profile %d: ID must be between 0 and %d", model.ErrInvalid, id, maxNumber)
		case n < model.TargetUnlimited || n > maxNumber:
			return fmt.Errorf("%w: total %d of profile %d: must be between 0 and %d",
				model.ErrInvalid, n, id, model.MaxExecutors)
		}
	}
	for id, p := range r.Profiles {
		if id < 0 || id > maxNumber {
			return fmt.Errorf("%w: profile %d: ID must be between 0 and %d", model.ErrInvalid, id, maxNumber)
		}
		if err := p.Validate(); err != nil {
			return fmt.Errorf("profile %d: %w", id, err)
		}
	}
	for _, a := range r.Activities {
		if err := (KillExecutorsRequest{Executors: []model.ExecutorID{a.Executor}}).Validate(); err != nil {
			return err
		}
		if a.Keeps != model.KeepsNothing && a.Keeps != model.KeepsData && a.Keeps != model.KeepsStream {
			return fmt.Errorf("%w: executor %d keeps %.32q: must be empty, %q or %q",
				model.ErrInvalid, a.Executor, a.Keeps, model.KeepsData, model.KeepsStream)
		}
	}
	return KillExecutorsRequest{Executors: r.Kill}.Validate()
}

// JobsRequest filters the list of jobs. The list has the active jobs in submission order, and then the terminated
// ones, the latest termination first. A cluster-mode driver and its applications are one job. Zero fields match
// everything.
type JobsRequest struct {
	// All includes the terminated jobs of the whole history. A terminal State or SinceMs implies it.
	All         bool
	User, Queue string
	// Name is a part of the name of the job or of one of its applications, in any case, or the start of their ID.
	// #145 also stands for the IDs that end with that number.
	Name string
	// State is one of JobFilterStates. JobWaiting also selects a running job that waits for executors.
	State model.JobState
	// SinceMs selects the jobs that were active at or after this Unix time in ms.
	SinceMs int64
	// Stopping selects the jobs with processes that were told to stop and may still run; see JobView.Stopping.
	Stopping bool
	// Brief leaves out JobView.Wait, which costs the master the most.
	Brief bool
	Page
}

// JobFilterStates returns the values of JobsRequest.State, which are the results of JobView.ShownState.
func JobFilterStates() []model.JobState { return append(model.JobStates(), StateCrashing) }

// Validate checks the state and the page. Errors wrap ErrInvalid.
func (r JobsRequest) Validate() error {
	if r.State != "" && !slices.Contains(JobFilterStates(), r.State) {
		var names []string
		for _, state := range JobFilterStates() {
			names = append(names, string(state))
		}
		return fmt.Errorf("%w: state %.64q: must be one of %s", model.ErrInvalid, r.State, strings.Join(names, ", "))
	}
	return r.Page.Validate()
}

// IncludesTerminated reports whether the list can have terminated jobs.
func (r JobsRequest) IncludesTerminated() bool {
	if r.State != "" {
		return r.State.Terminal()
	}
	return r.All || r.SinceMs > 0
}

// JobsResponse is one page of jobs from one master's replica. It is the output of `hearth job list`.
type JobsResponse struct {
	Version   int       `json:"version"`
	Staleness Staleness `json:"staleness"`
	Jobs      []JobView `json:"jobs"` // see JobView.Row
	// NextPageToken is as in Page.
	NextPageToken string `json:"next_page_token"`
	// HistoryFull is set if the history holds history_max_records, so that records expire early. If the request names
	// a user, it is set only if that user has enough records to have lost some.
	HistoryFull bool `json:"history_full"`
	// OldestAt is when the oldest job in the history terminated: that of the user whom the request names, or else that
	// of the whole history. In a full history, it is then that of the user with the most records. Other users may have
	// older ones.
	OldestAt string `json:"oldest_at"`
}

// JobRequest selects one job. A cluster-mode driver and its applications are one job, which has the driver's ID.
type JobRequest struct {
	// ID is a full ID, a unique prefix, or a name. A name means the caller's latest submitted job of that name.
	ID string
	// Strong reads from the leader after a quorum check.
	Strong bool
	// Unique makes a name mean the caller's only active job of that name, and refuses a name that several active jobs
	// have. If none is active, the name means the latest job. Set it to choose a job to kill.
	Unique bool
	// RecordOnly describes one driver or one application, and ID cannot be a name. The view of a driver has its
	// process and its attempts, but nothing about executors, and no view has JobView.Wait. That
	// makes it cheap enough for polling.
	RecordOnly bool
	// Brief leaves out JobView.Wait, which costs the master the most.
	Brief bool
}

// WaitJobRequest is a blocking query for one job. Its result is that of a JobRequest with RecordOnly.
type WaitJobRequest struct {
	Job   model.JobID
	After uint64 // last ChangeIndex the caller has seen
}

// WorkersResponse lists the workers in one master's replica.
type WorkersResponse struct {
	Staleness Staleness
	Workers   []WorkerView
}

// WorkerChoice selects workers by ID, name, ID prefix or case-insensitive host name.
type WorkerChoice struct {
	IDs   []string
	Hosts []string
}

// Validate checks the number of selectors. Errors wrap ErrInvalid.
func (c WorkerChoice) Validate() error {
	if n := len(c.IDs) + len(c.Hosts); n == 0 || n > model.MaxWorkerChoices {
		return fmt.Errorf("%w: %d workers and hosts specified: must be between 1 and %d",
			model.ErrInvalid, n, model.MaxWorkerChoices)
	}
	return nil
}

// DrainRequest takes workers out of service.
type DrainRequest struct {
	Workers WorkerChoice
	Terms   model.DrainTerms
	// Dead also declares the workers DEAD, so that their work is replaced without waiting for a
	// timeout. The request is rejected if one of them responds.
	Dead bool
}

// Validate checks the selectors and drain options. Errors wrap ErrInvalid.
func (r DrainRequest) Validate() error {
	if err := r.Workers.Validate(); err != nil {
		return err
	}
	return r.Terms.Validate()
}

// DrainResponse lists the workers that a WorkerChoice matched.
type DrainResponse struct {
	Workers []model.WorkerID
}

// LogStream names an output of a process.
type LogStream string

// Output streams of a process.
const (
	LogStdout LogStream = "stdout"
	LogStderr LogStream = "stderr"
	// LogEvents is the Spark event log of a cluster-mode driver. It cannot be followed.
	LogEvents LogStream = "events"
	// LogProgress is one line that says what a running Spark driver in cluster mode is doing, such as "stage 3: 12/200
	// tasks, 4 executors". Each read returns the current line, whatever its offset, or nothing if the line is not
	// available. The wording is for people, and may change.
	LogProgress LogStream = "progress"
	// LogWithheldError is the error that the reason of a process with secrets does not quote. Like LogProgress, it is
	// one line, or nothing if it is not available.
	LogWithheldError LogStream = "withheld-error"
	// LogStages is one line of JSON about the longest stages of a Spark driver in cluster mode, or nothing if it is not
	// available. It outlives the driver. The job controls its content; see the package slowrun.
	LogStages LogStream = "stages"
)

// IsLine reports whether s is a single line that only the process's worker has.
func (s LogStream) IsLine() bool { return s == LogProgress || s == LogWithheldError || s == LogStages }

// Stored reports whether s is a stream that workers store and archive.
func (s LogStream) Stored() bool { return s == LogStdout || s == LogStderr || s == LogEvents }

// Readable reports whether s is open to those who may read a job's logs. See also IsFiles.
func (s LogStream) Readable() bool { return s.Stored() || s.IsLine() }

// LogRequest selects part of an executor's output.
type LogRequest struct {
	Ref    model.ExecutorRef
	Stream LogStream
	Offset int64 // in bytes; a negative offset is relative to the end
	Follow bool
	// Path and Version are for LogFileList and LogFile.
	Path    string
	Version int64
	// NextFiles saves the round trips for many small files. It has the format of a LogFileList, and at most
	// MaxNextFiles bytes. A LogFile continues with the content of each of these files, followed by EndOfNextFile.
	//
	// The stream may end anywhere after the file at Path, without an error. It does so at a file that has changed or
	// cannot be read, after a failover, and if the master or the worker is too old to know NextFiles. The client then
	// asks for the first missing file by Path, so an error always concerns the file at Path.
	NextFiles string
}

// A worker starts each stderr log with two lines: LogHeaderStart and the command, then LogHeaderRule.
const (
	LogHeaderStart = "Hearth executor command:"
	LogHeaderRule  = "========================================" // 40 characters, as in Spark
)

// LogChunk holds up to MaxLogChunk bytes of output.
type LogChunk struct {
	Offset int64
	Data   []byte
	// Truncated is set if rotation or the archive's limits have deleted requested output before this chunk.
	Truncated bool
	// Unfinished is set on a last, empty chunk if the archive lacks the end of the log.
	Unfinished bool
}

// CreateTokenRequest describes a new access token. It carries only the hash of the secret.
type CreateTokenRequest struct {
	Name       string
	Role       model.Role
	Hash       model.TokenHash
	LifetimeMs int64 // on the cluster clock; 0 never expires
	// SamePerson says that the token is for the person who has got Name from single sign-on. Otherwise such a name is
	// refused until an operator links it.
	SamePerson bool
}

// SparkSecretResponse tells a user how to connect to the masters' Spark port.
type SparkSecretResponse struct {
	// Secret is the user's spark.authenticate.secret, or empty if Spark's authentication is off.
	Secret model.Secret
	// TLS is set if Spark RPC uses TLS.
	TLS bool
}

// AuditRequest filters the audit log. Zero fields match everything.
type AuditRequest struct {
	SinceMs   int64 // Unix time
	Principal string
	App       model.JobID // also matches the application's executors
	After     uint64      // Raft index, exclusive
	// Limit keeps the newest lines, or the oldest if After is set. 0 means MaxAuditResponse.
	Limit int
}

// AuditResponse holds audit lines, oldest first.
type AuditResponse struct {
	Lines []model.AuditLine
	Index uint64 // last Raft index covered; pass it as After to get the next page
}
