package message

import "github.com/hearthd/hearth/model"

// CheckExistence asks EndpointVerifier whether an endpoint exists. The response is a Boolean.
type CheckExistence struct {
	Name string
	// Dialect is zero if the sender was built for an unknown Scala version.
	Dialect Dialect
}

// RegisterApplication is a driver's one-way registration. The driver repeats it until it receives
// RegisteredApplication.
type RegisterApplication struct {
	Name, User, UIURL string
	// EventLogDir is spark.eventLog.dir as a URL, or empty if the event log is off.
	EventLogDir string
	// MaxCores is spark.cores.max, or 0 if unset.
	MaxCores int
	// InitialExecutors is set with dynamic allocation, and is otherwise -1.
	InitialExecutors int
	// Command starts an executor.
	Command Command
	// Profile is the default resource profile.
	Profile Profile
	// TaskCores is spark.task.cpus, rounded up, or 0 if the registration does not have it.
	TaskCores int
	// TaskGPUs is spark.task.resource.gpu.amount, or 0 if that is unset or not a whole number.
	TaskGPUs int
	// Driver is the address of the driver's EndpointAppClient.
	Driver Address
	// DriverRef is the driver's RpcEndpointRef as a stream of its own, for DialectOf.
	DriverRef []byte
	// Build is empty if the serialVersionUIDs match no known build.
	Build model.SparkBuild
}

// Command describes the JVM of an executor or a driver.
type Command struct {
	MainClass                              string
	Args, ClassPath, LibraryPath, JavaOpts []string
	Env                                    map[string]string
}

// Keys of Profile.NonHeapMiB.
const (
	MemoryOverhead = "memoryOverhead"
	OffHeap        = "offHeap"
	PySparkMemory  = "pyspark.memory"
)

// Profile is the executor part of a ResourceProfile. Zero amounts are unset.
type Profile struct {
	ID    int
	Cores int
	// MemoryMiB is the JVM heap size.
	MemoryMiB int64
	// NonHeapMiB holds those of MemoryOverhead, OffHeap and PySparkMemory that are set, even to zero.
	NonHeapMiB map[string]int
	// Resources holds custom resources such as "gpu".
	Resources map[string]int
	// TaskOnly marks a TaskResourceProfile, which has no executor requirements of its own.
	TaskOnly bool
}

// RequestExecutors sets an application's executor targets. The response is a Boolean.
type RequestExecutors struct {
	App string
	// Targets is sorted by profile ID.
	Targets []Target
}

// Target is the total number of executors wanted for a profile.
type Target struct {
	Profile Profile
	Total   int
}

// KillExecutors asks the master to stop executors. The response is a Boolean.
type KillExecutors struct {
	App       string
	Executors []string
}

// UnregisterApplication is a driver's one-way message that it is stopping.
type UnregisterApplication struct{ App string }

// MasterChangeAcknowledged is a driver's one-way response to MasterChanged.
type MasterChangeAcknowledged struct {
	// App is empty if the driver is not registered yet.
	App string
}

// RequestSubmitDriver submits a driver in cluster mode. The response is a SubmitDriverResponse.
type RequestSubmitDriver struct {
	JarURL    string
	MemoryMiB int64
	Cores     int
	Supervise bool
	// Command runs DriverWrapper. Before Spark 4.3, Env is the submitter's whole environment.
	Command   Command
	Resources map[string]int
	// Scala is "2.12", "2.13", or empty if unknown. The message does not reveal the Spark version.
	Scala string
}

// RequestDriverStatus polls a cluster-mode driver. The response is a DriverStatusResponse.
type RequestDriverStatus struct{ Driver string }

// RequestKillDriver stops a cluster-mode driver. The response is a KillDriverResponse.
type RequestKillDriver struct{ Driver string }

// ExecutorState is an ordinal of Spark's ExecutorState enumeration.
type ExecutorState int

// Executor states. A driver removes an executor that is killed, failed, lost or exited.
const (
	ExecutorLaunching ExecutorState = iota
	ExecutorRunning
	ExecutorKilled
	ExecutorFailed
	ExecutorLost
	ExecutorExited
	ExecutorDecommissioned
)

// String returns Spark's name for the state.
func (s ExecutorState) String() string {
	names := [...]string{"LAUNCHING", "RUNNING", "KILLED", "FAILED", "LOST", "EXITED", "DECOMMISSIONED"}
	if s < 0 || int(s) >= len(names) {
		return "INVALID"
	}
	return names[s]
}

// ExecutorUpdate is the content of ExecutorUpdated. Empty strings and nil are sent as None.
type ExecutorUpdate struct {
	ID       int
	State    ExecutorState
	Message  string
	ExitCode *int
	// WorkerHost tells the driver that the shuffle data on this host is lost too.
	WorkerHost string
}

// DriverStatus is the content of DriverStatusResponse. Empty strings are sent as None.
type DriverStatus struct {
	Found bool
	// State is the name of a Spark DriverState, such as "RUNNING". Other names are sent as UNKNOWN.
	State                  string
	Worker, WorkerHostPort string
	// Exception is the message of a java.lang.Exception.
	Exception string
}
