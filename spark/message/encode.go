package message

import (
	"slices"

	"github.com/hearthd/hearth/spark/javaser"
)

// Boolean encodes a java.lang.Boolean, which is the same in every dialect.
func Boolean(b bool) []byte {
	return javaser.Marshal(javaser.New("java.lang.Boolean", -3665804199014368530, javaser.Bool("value", b)))
}

// Integer encodes a java.lang.Integer, which is the same in every dialect.
func Integer(n int) []byte { return javaser.Marshal(integer(n)) }

// String encodes a java.lang.String.
func String(s string) []byte { return javaser.Marshal(s) }

func (d Dialect) encode(name string, members ...javaser.Member) []byte {
	return javaser.Marshal(d.object(deployMessages+name, members...))
}

// CheckExistence encodes a request to EndpointVerifier.
func (d Dialect) CheckExistence(name string) []byte {
	return javaser.Marshal(d.object(checkExistenceClass, javaser.String("name", name)))
}

// RegisteredApplication encodes the response to a registration. The driver sends all later messages
// on the connection that delivers it. The dialect must come from DialectOf.
func (d Dialect) RegisteredApplication(app string, master Address) []byte {
	return d.encode("RegisteredApplication", javaser.String("appId", app), d.masterRef(master))
}

// MasterChanged encodes the announcement of a new master. The driver sends all later messages on the
// connection that delivers it. The dialect must come from DialectOf.
func (d Dialect) MasterChanged(master Address, webUIURL string) []byte {
	return d.encode("MasterChanged", d.masterRef(master), javaser.String("masterWebUiUrl", webUIURL))
}

// ExecutorAdded encodes the placement of an executor. The driver requires a port in hostPort.
func (d Dialect) ExecutorAdded(id int, worker, hostPort string, cores int, memoryMiB int64) []byte {
	return d.encode("ExecutorAdded",
		javaser.Int("cores", cores), javaser.Int("id", id), javaser.Int("memory", int(memoryMiB)),
		javaser.String("hostPort", hostPort), javaser.String("workerId", worker))
}

// ExecutorUpdated encodes a change of an executor's state.
func (d Dialect) ExecutorUpdated(u ExecutorUpdate) []byte {
	var exitCode any
	if u.ExitCode != nil {
		exitCode = integer(*u.ExitCode)
	}
	return d.encode("ExecutorUpdated",
		javaser.Int("id", u.ID),
		d.option("exitStatus", exitCode, exitCode != nil),
		d.optionalString("message", u.Message),
		javaser.Ref("state", "scala.Enumeration$Value",
			d.enumValue(executorStateClass, int(u.State), u.State.String())),
		d.optionalString("workerHost", u.WorkerHost))
}

// WorkerRemoved encodes the loss of a worker. The driver forgets the shuffle data on host.
func (d Dialect) WorkerRemoved(worker, host, message string) []byte {
	return d.encode("WorkerRemoved",
		javaser.String("host", host), javaser.String("id", worker), javaser.String("message", message))
}

// ApplicationRemoved encodes the message that makes a driver stop its SparkContext.
func (d Dialect) ApplicationRemoved(message string) []byte {
	return d.encode("ApplicationRemoved", javaser.String("message", message))
}

// SubmitDriverResponse encodes the response to RequestSubmitDriver. An empty driver is sent as None.
// The master reference is null, because spark-submit stores it but never uses it.
func (d Dialect) SubmitDriverResponse(success bool, driver, message string) []byte {
	return d.encode("SubmitDriverResponse",
		javaser.Bool("success", success), d.optionalString("driverId", driver), javaser.String("message", message))
}

// KillDriverResponse encodes the response to RequestKillDriver, also with a null master reference.
func (d Dialect) KillDriverResponse(driver string, success bool, message string) []byte {
	return d.encode("KillDriverResponse",
		javaser.Bool("success", success), javaser.String("driverId", driver), javaser.String("message", message))
}

// DriverStatusResponse encodes the response to RequestDriverStatus.
func (d Dialect) DriverStatusResponse(s DriverStatus) []byte {
	states := []string{"SUBMITTED", "RUNNING", "FINISHED", "RELAUNCHING", "UNKNOWN", "KILLED", "FAILED", "ERROR"}
	state := s.State
	if !slices.Contains(states, state) {
		state = "UNKNOWN"
	}
	return d.encode("DriverStatusResponse",
		javaser.Bool("found", s.Found),
		d.option("exception", exception(s.Exception), s.Exception != ""),
		d.option("state", d.enumValue(driverStateClass, slices.Index(states, state), state), s.State != ""),
		d.optionalString("workerHostPort", s.WorkerHostPort),
		d.optionalString("workerId", s.Worker))
}
