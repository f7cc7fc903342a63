package web

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// Source provides a master's state. It must be safe for concurrent use. All methods except ReadLog
// and CatchUp read the local replica and do not block on I/O. Those that take a api.Reader omit what
// it may not see.
type Source interface {
	// Snapshot describes the cluster at a single Raft index. It hides nothing.
	Snapshot() (Snapshot, error)
	// App describes one job with its attempts and executors. id is as in api.JobRequest. The error wraps
	// model.ErrNotFound or model.ErrInvalid.
	App(who api.Reader, id string) (api.JobView, error)
	// JobToKill returns the ID of the job that id stands for with api.JobRequest.Unique.
	JobToKill(who api.Reader, id string) (model.JobID, error)
	// Resolve returns the full ID of the application or driver that id stands for. It is like App, but cheap, and
	// an application's ID or a prefix of it never becomes its driver's. A name stands for the job's own ID.
	Resolve(who api.Reader, id string) (model.JobID, error)
	// AppRecord describes the application or the driver with exactly this ID; see api.JobRequest.RecordOnly.
	AppRecord(who api.Reader, id model.JobID) (api.JobView, error)
	// Why explains why a job is waiting or has failed. It resolves id like App.
	Why(who api.Reader, id string) (api.Why, error)
	// Explainer returns a function like Why for full IDs that shares its work between calls. It
	// returns the zero value for an unknown ID and is not safe for concurrent use.
	Explainer(who api.Reader) func(model.JobID) api.Why
	// Jobs lists one page of jobs, like the RPC.
	Jobs(who api.Reader, req api.JobsRequest) (api.JobsResponse, error)
	// CountJobs counts the jobs that pass the filters of req, apart from its user and its queue. The result has an
	// entry, which may be 0, for each user and queue of a job on record.
	CountJobs(req api.JobsRequest) map[model.Tenant]int
	// AllSchedules returns the whole list, which the web UI searches and sorts. user may be empty.
	AllSchedules(who api.Reader, user string) []api.ScheduleView
	// UsageReport sums what past and current processes were allocated and what they used.
	UsageReport(ctx context.Context, req api.UsageRequest) (api.UsageView, error)
	// Schedules lists one page of schedules, each with its latest api.MaxListedRuns runs.
	Schedules(who api.Reader, req api.SchedulesRequest) (api.SchedulesView, error)
	// Schedule describes one schedule with all of its recorded runs. The error wraps model.ErrNotFound.
	Schedule(who api.Reader, ref api.ScheduleRef) (api.ScheduleView, error)
	// Pipeline returns some due times of all steps of the pipeline that a schedule is part of. It has at least one
	// step. The error wraps model.ErrNotFound or model.ErrInvalid.
	Pipeline(who api.Reader, req api.PipelineRequest) (api.ChainView, error)
	// PlanRun says what a request would run, or why it would be refused. It checks no access.
	PlanRun(ctx context.Context, who api.Reader, req api.RunScheduleRequest) (api.RunPlan, error)
	// ScheduleOwner returns the user of the schedule that a job has if api.JobView.Scheduled is set. Without
	// authentication, that can differ from the job's user. id is a full ID.
	ScheduleOwner(id model.JobID) string
	// Submission returns what was submitted for a job or a schedule. It returns model.ErrRejected unless who owns it.
	Submission(who api.Reader, req api.SubmissionRequest) (api.SubmissionView, error)
	// Account returns what the cluster has on record for an authenticated user.
	Account(user string) Account
	// OnWorker lists the unfinished executors on a worker.
	OnWorker(who api.Reader, id model.WorkerID) []api.ExecutorView
	// JobSeries returns a job's life in at most 240 points, oldest first, or nil if it has had no sample. id is the
	// full ID of the cluster-mode driver, if there is one. See api.Point.Gap.
	JobSeries(id model.JobID) []api.Point
	// ClusterSeries is like JobSeries for the cluster's last window, of at most 24 hours, in under 300 points.
	ClusterSeries(window time.Duration) []api.Point
	// ReadLog streams the output of an executor from its worker. It returns model.ErrRejected unless
	// who may see it.
	ReadLog(ctx context.Context, who api.Reader, req api.LogRequest, send func(api.LogChunk) error) error
	// CatchUp waits briefly until the replica has everything that the leader has applied.
	CatchUp(ctx context.Context) error
	// Unready returns the reason why the master is not ready, or "" if it is.
	Unready() string
	// Watch returns a channel that receives coalesced change notifications until stop is called.
	Watch() (wake <-chan struct{}, stop func())
}

// ErrNotArchived is part of the error of Source.ReadLog if the worker did not send a log, and the archive has none.
var ErrNotArchived = errors.New("the process wrote nothing, or its output has expired or was never sent")

// Account is what a user has apart from their jobs.
type Account struct {
	Limit  model.Limit
	Groups []string
	// ConnectServers are the active drivers that run the user's Spark Connect servers.
	ConnectServers []model.JobID
}

// Snapshot is a consistent, immutable view of the replicated state.
type Snapshot struct {
	Cluster api.ClusterView // its Jobs are all active jobs, without their Wait; see status
	// Ended holds the retained terminated jobs, newest first.
	Ended []api.JobView
	// AppRecords and EndedAppRecords hold the applications without their drivers, in the same orders. With
	// Drivers and EndedDrivers they are Standalone's records, for Spark's endpoints and the metrics.
	AppRecords, EndedAppRecords []api.JobView
	// SparkStates holds the states that Spark's endpoints report instead of those in EndedAppRecords; see
	// model.Job.Outcome.
	SparkStates map[model.JobID]model.JobState
	// Drivers holds the active drivers in submission order, and EndedDrivers the retained
	// terminated ones, newest first.
	Drivers      []api.JobView
	EndedDrivers []api.JobView
	// OtherQueues lists, by driver, the queues of its applications that differ from its own. A grant on the
	// driver's queue does not cover them.
	OtherQueues map[model.JobID][]string
	// Executors counts non-terminal executors by state. Causes counts retained terminated executors
	// by cause.
	Executors map[model.ExecutorState]int
	Causes    map[model.Cause]int
	// ExecutorResources holds the custom resources per executor of the applications that need any.
	ExecutorResources map[model.JobID]map[string]int
	// Streams holds all streaming queries by driver. The jobs have only one that has stalled.
	Streams map[model.JobID][]model.Stream
	// Queues holds the shares and the demand. Removable says by host name whether its workers can stop.
	Queues    api.QueuesView
	Removable map[string]bool
	// NamedJobs holds the replicated records, by owner and name. They must not be modified.
	NamedJobs []*model.NamedJob
	// DroppedEvents counts the notifications that the cluster has ever dropped.
	DroppedEvents uint64
	// SparkDefaults and KillGraceMs are those of model.Settings.
	SparkDefaults map[string]string
	KillGraceMs   int64
	// Taken is the wall-clock time that displayed ages are relative to.
	Taken time.Time

	// Totals and sorted lists, computed once by SnapshotCache.
	sums          Totals
	sortedWorkers []api.WorkerView
	names         func() map[string]string // by ID; built on first use
	noWorkers     string                   // see attention.WhyNoWorkers
	health        func() attention.ClusterHealth
	findings      *findings
}

// findings holds what needs attention in a Snapshot. It is filled on first use.
type findings struct {
	once  sync.Once
	items []attention.Item
}

// Gate authenticates and authorizes HTTP requests.
type Gate interface {
	// Admit returns the user for r's client certificate or for token, which may be empty.
	// Errors are shown to the client; model.ErrUnauthenticated prompts for credentials.
	Admit(r *http.Request, token string) (api.Reader, error)
	// Login reports whether rejected browsers should be offered the token login form.
	Login() bool
	// SessionKey returns the AES key of a token's browser sessions, which is the same on all masters.
	// It returns model.ErrUnauthenticated for an unknown token.
	SessionKey(id model.TokenID) ([]byte, error)
}
