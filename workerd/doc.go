// Package workerd is the worker daemon. It offers a machine's cores, memory and named resources to
// the cluster, and starts and kills processes at the leader's request.
//
// This package holds the startup wiring (worker.go), the steps of a launch (launch.go) and the agent
// (agent.go), an event loop that connects these components:
//
//   - session finds the leader, sends heartbeats and tracks the singleton lease.
//   - state persists the worker's identity, fence and journal.
//   - reconcile is the executor state machine. It returns effects, which the agent performs.
//   - fetch downloads and caches artifacts.
//   - supervisor is the separate process that owns the executors.
//   - logship sends the executors' output to the log archive.
//   - sampler measures what the processes and the host really use.
//   - host detects the machine's capacity.
//   - admin serves HTTP and the control socket.
//
// The agent also has four components in this package. The comment of each says which goroutines may use it.
//
//   - disks tracks disk faults (disk_faults.go).
//   - pythonEnvs runs the builds of Python environments (python_wiring.go).
//   - gracefulStop kills the executors and leaves the cluster (graceful_stop.go).
//   - plannedRestart exits, but keeps the executors running (handover.go).
//
// These packages share the work directory, and storage_wiring.go connects them:
//
//   - workdir has the layout of the directory, and the retention of each process's part.
//   - account chooses the Unix account of a process, and its sandbox.
//   - launcher prepares the files, command and environment of a process.
//   - python builds and caches Python environments.
//   - usertmp keeps the /tmp of each owner.
//   - proclog reads the logs of processes, and finds the cause of a failure.
//   - localoutput finds Spark output that its driver cannot see.
//   - diskspace removes old files, and stops the job that has filled a volume.
//   - purge clears what a removed user has left.
//   - jobfile opens and writes files where a job could have planted a symlink.
//
// These terms recur:
//
//   - The offer is what the worker tells the leader that it has: cores, memory, resources, labels and faults.
//   - A session is the worker's stream to the leader. It opens with the worker's Hello and the leader's Welcome.
//   - The fence is the cluster and the highest term that the worker has accepted. It rejects deposed leaders.
//   - In a planned restart, the worker hands its running processes over to the next worker process (handover.go).
//   - A disk fault is a full or broken work or data directory. It stops all launches (disk_faults.go).
//
// "Executor" here means any process that the leader has placed on the worker, including a cluster-mode driver. Code
// outside the event loop reaches the agent's state through agent.do. Calls that touch the work directory go through
// hang.Call, which gives up and returns zero values if the volume hangs.
//
// The worker never kills an executor because a leader's message omits it; that takes an explicit
// kill request. Without a leader, executors keep running, except for singletons whose lease
// expires.
//
// The worker is a client of the cluster and must not import fsm, raftnode, scheduler or masterd. It
// runs only on Linux.
package workerd
