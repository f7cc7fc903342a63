package model

// Fence is the fencing token on every request from the leader to a worker. A worker persists the
// cluster, epoch and term and rejects lower ones. Within a session it also ignores requests with a
// lower ViewIndex, the index of the state the request was derived from.
type Fence struct {
	Cluster     ClusterIdentity
	Term        uint64
	Incarnation uint64
	ViewIndex   uint64
	// Predecessor is the ID of the cluster whose snapshot this one has restored, if any. Its workers
	// join this cluster.
	Predecessor string
}

// ExecutorReport is a worker's status update for one executor. It is resent until acknowledged;
// duplicate and stale reports are ignored.
type ExecutorReport struct {
	Ref        ExecutorRef
	State      ExecutorState // LAUNCHING, RUNNING, STUCK, EXITED, FAILED, KILLED, LOST
	Cause      Cause
	ExitCode   int // -1 unknown
	Signal     int
	PID        int
	Reason     string
	ReasonCode ReasonCode
	// Progress changes whenever a slow launch advances, such as during a download. It is 0 otherwise.
	Progress uint64
	// NeverStarted is set on a LOST report if the worker is certain that no process was started.
	NeverStarted bool
}
