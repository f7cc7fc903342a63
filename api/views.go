package api

import "github.com/hearthd/hearth/model"

// Views are the only data source for CLI output and the HTTP API. JSON names are snake_case and
// include the unit. A field is never removed or retyped within a schema version.

// ViewVersion is the schema version of every view.
const ViewVersion = 1

// Staleness identifies the master that served a view and how current its state is.
type Staleness struct {
	Master        model.MasterID `json:"master"`
	Leader        model.MasterID `json:"leader"` // "" = none known
	LeaderAddr    string         `json:"leader_addr"`
	AppliedIndex  uint64         `json:"applied_index"`
	Term          uint64         `json:"term"`
	LagMs         int64          `json:"lag_ms"`            // since the last contact with the leader; 0 on the leader
	LeaderlessFor int64          `json:"leaderless_for_ms"` // 0 = there is a leader
	// CatchingUp is set until a master that was down has applied the log entries that it missed.
	CatchingUp bool `json:"catching_up,omitempty"`
}

// ClusterView is the output of `hearth status`.
type ClusterView struct {
	Version   int          `json:"version"`
	Cluster   string       `json:"cluster"`
	Epoch     uint64       `json:"epoch"`
	Staleness Staleness    `json:"staleness"`
	StateHash string       `json:"state_hash"`
	Masters   []MasterView `json:"masters"`
	Workers   []WorkerView `json:"workers"`
	// Jobs has a bounded selection of the active jobs, in submission order; see attention.Shortlist.
	Jobs []JobView `json:"jobs"`
	// ActiveJobs counts all active jobs, and CrashingJobs those with JobView.Crashing. EndedJobs counts the recently
	// terminated jobs, whose full records are retained.
	ActiveJobs   int         `json:"active_jobs"`
	CrashingJobs int         `json:"crashing_jobs"`
	EndedJobs    int         `json:"ended_jobs"`
	Alarms       []AlarmView `json:"alarms"` // active alarms on the responding master
	Access       Access      `json:"access"` // authentication mode of the responding master, if reported
	// FeatureLevel is the level in use, and MaxFeatureLevel the highest that the responding master
	// supports.
	FeatureLevel    uint32 `json:"feature_level"`
	MaxFeatureLevel uint32 `json:"max_feature_level"`
	// Caller is the name under which the master knows the client. Only the gRPC call Status sets it.
	Caller string `json:"-"`
}

// Access is the authentication that a master requires from clients.
type Access string

// Authentication modes.
const (
	AccessOpen        Access = "OPEN"
	AccessToken       Access = "TOKEN" // token without TLS
	AccessCertificate Access = "CERTIFICATE"
	AccessTLSToken    Access = "TOKEN_OVER_TLS"
)

// AccessOf returns the mode for the given TLS and token settings.
func AccessOf(tls, tokens bool) Access {
	switch {
	case tls && tokens:
		return AccessTLSToken
	case tls:
		return AccessCertificate
	case tokens:
		return AccessToken
	}
	return AccessOpen
}

// Text describes the mode for users. It returns "" for an unknown value.
func (a Access) Text() string {
	switch a {
	case AccessOpen:
		return "authentication is disabled; all clients have operator access"
	case AccessToken:
		return "token required; TLS is disabled"
	case AccessCertificate:
		return "client certificate required; all certificate holders have operator access"
	case AccessTLSToken:
		return "TLS and token required"
	}
	return ""
}

// AlarmView is an ongoing condition that needs operator attention.
type AlarmView struct {
	Kind    AlarmKind `json:"kind"`
	Subject string    `json:"subject"` // ID of the affected object
	Since   string    `json:"since"`
	Text    string    `json:"text"`
}

// SubjectWorkers is the AlarmView.Subject of an alarm that sums up several workers.
const SubjectWorkers = "workers"

// SharedAccountAdvice explains AlarmSharedAccount.
const SharedAccountAdvice = "all users' jobs run under one Unix account, " +
	"so a job can kill other jobs and read their files and credentials. " +
	"Unless worker.run_as is set, a job can also read the worker's keys. " +
	"To separate users, run the worker as root with TLS and without worker.shared_account"

// AlarmKind is the type of an alarm.
type AlarmKind string

// Kinds of alarm.
const (
	// AlarmStoreStalled is raised by a standby whose disk is unresponsive.
	AlarmStoreStalled AlarmKind = "STORE_STALLED"
	// AlarmDiskFull is raised by every master while one of them is out of service with a full disk.
	AlarmDiskFull AlarmKind = "DISK_FULL"
	// AlarmMasterStuck is raised by the leader when a voter's log stops advancing.
	AlarmMasterStuck AlarmKind = "MASTER_STUCK"
	// AlarmStatesDiffer is raised by the leader when state hashes diverge and no majority agrees.
	AlarmStatesDiffer AlarmKind = "STATES_DIFFER"
	// AlarmNameUnresolved is raised by a master that cannot resolve a member's advertised hostname.
	AlarmNameUnresolved AlarmKind = "NAME_UNRESOLVED"
	// AlarmSharedAccount is raised by every master that requires tokens while a worker runs all
	// users' work under one Unix account.
	AlarmSharedAccount AlarmKind = "SHARED_ACCOUNT"
	// AlarmTimeZones is raised by every master while workers differ in their time zones, and the cluster has none.
	AlarmTimeZones AlarmKind = "TIME_ZONES"
	// AlarmSecretsKey is raised by a master whose key file is unusable, lacks the key of a secret,
	// or starts with another key than a peer's.
	AlarmSecretsKey AlarmKind = "SECRETS_KEY"
	// AlarmLogArchive is raised by a master whose store of archived logs is full, slow or absent.
	AlarmLogArchive AlarmKind = "LOG_ARCHIVE"
	// AlarmWorkerUnhealthy means that a worker fails its own checks, or work that succeeds elsewhere.
	AlarmWorkerUnhealthy AlarmKind = "WORKER_UNHEALTHY"
	// AlarmWebhook is raised while notifications to a webhook cannot be delivered.
	AlarmWebhook AlarmKind = "WEBHOOK"
)

// MasterView is one master.
type MasterView struct {
	ID        model.MasterID   `json:"id"`
	Name      string           `json:"name"` // --name or the host name
	Role      model.MasterRole `json:"role"`
	Voter     bool             `json:"voter"`
	Alive     bool             `json:"alive"` // by gossip
	Healthy   bool             `json:"healthy"`
	GRPCAddr  string           `json:"grpc_addr"`
	RaftAddr  string           `json:"raft_addr"`
	SerfAddr  string           `json:"serf_addr"`
	HTTPAddr  string           `json:"http_addr"`
	SparkAddr string           `json:"spark_addr"` // empty if the Spark RPC port is closed
	LastIndex uint64           `json:"last_index"` // 0 = unknown
	Version   string           `json:"build_version"`
}

// WorkerView is one worker.
type WorkerView struct {
	ID                 model.WorkerID      `json:"id"`
	Name               string              `json:"name"` // --name or the host name
	State              model.WorkerState   `json:"state"`
	Active             bool                `json:"active"`
	Reason             string              `json:"reason"`
	Hostname           string              `json:"hostname"`
	GRPCAddr           string              `json:"grpc_addr"`
	SerfAddr           string              `json:"serf_addr"`
	HTTPAddr           string              `json:"http_addr"`
	Incarnation        uint64              `json:"incarnation"`
	Cores              int                 `json:"cores"`
	CoresAllocated     int                 `json:"cores_allocated"`
	MemoryMiB          int64               `json:"memory_mib"`
	MemoryAllocatedMiB int64               `json:"memory_allocated_mib"`
	Resources          map[string][]string `json:"resources"`
	ResourcesAllocated map[string][]string `json:"resources_allocated"`
	Labels             map[string]string   `json:"labels"`
	Executors          int                 `json:"executors"`
	RegisteredWall     string              `json:"registered_at"`
	Version            string              `json:"build_version"`
	// RestartLeft is the remaining grace period of a RESTARTING worker, and 0 in other states.
	RestartLeft int64 `json:"restart_left_ms"`
	// Drain is absent while the worker is in service.
	Drain *DrainView `json:"drain,omitempty"`
	// CoresFree and MemoryFreeMiB are the schedulable capacity. They are 0 unless the worker is
	// ALIVE.
	CoresFree     int   `json:"cores_free"`
	MemoryFreeMiB int64 `json:"memory_free_mib"`
	// Host totals, and memory withheld from the offer. Zero means unknown.
	CoresTotal      int   `json:"cores_total"`
	MemoryTotalMiB  int64 `json:"memory_total_mib"`
	MemorySystemMiB int64 `json:"memory_system_mib"`
	// Used sums the worker's executors and drivers. HostUsed counts all processes on its host, and all files on
	// the volumes that hold scratch directories. DiskTotalMiB is the size of those volumes, or 0 if unknown.
	Used         UsedView `json:"used"`
	HostUsed     UsedView `json:"host_used"`
	DiskTotalMiB int64    `json:"disk_total_mib"`
}

// CoresOverbooked returns by how many cores the worker's allocation exceeds its offer, or 0.
func (w WorkerView) CoresOverbooked() int { return max(0, w.CoresAllocated-w.Cores) }

// DrainView describes a worker's drain.
type DrainView struct {
	Reason string `json:"reason"`
	By     string `json:"by"`
	Since  string `json:"since"`
	// DeadlineLeft is the time until remaining processes are killed, or -1 if there is no deadline.
	DeadlineLeft int64 `json:"deadline_left_ms"`
	IdleOnly     bool  `json:"idle_only"`
}

// GossipMemberView is one row of `hearth operator gossip members`.
type GossipMemberView struct {
	ID       string `json:"id"`
	Role     string `json:"role"`
	Status   string `json:"status"`
	SerfAddr string `json:"serf_addr"`
	GRPCAddr string `json:"grpc_addr"`
}

// OverheadView lists the parts of a Spark process's allocated memory that are not heap.
type OverheadView struct {
	BaseMiB    int64 `json:"base_mib"` // Spark's memoryOverhead
	OffHeapMiB int64 `json:"off_heap_mib"`
	PySparkMiB int64 `json:"pyspark_mib"`
}

// Explain is model.Overhead.Explain.
func (o OverheadView) Explain(totalMiB int64) string { return model.Overhead(o).Explain(totalMiB) }
