// Package supervisor runs a worker's executors and drivers as children of a separate, small
// process.
//
// The worker's agent may crash or be restarted. Its processes must not outlive a crash, but must
// survive a planned restart. The agent therefore controls them through a Client, over the
// supervisor's Unix socket. The "hearth supervisor" subcommand calls Main. The guarantees are:
//
//   - If the agent disconnects, the supervisor kills every descendant and exits. After Client.Keep
//     it instead waits for the next agent to attach.
//   - If the supervisor is killed, Pdeathsig kills the main processes. KillOrphans finds their
//     descendants by HEARTH_WORKER_ID.
//   - A process that kills its parent kills only itself. A start that blocks on a file system
//     delays nothing else, and can be killed. See package shim.
//   - The supervisor is a child subreaper, so every descendant stays in its process tree. It never
//     touches a process outside that tree.
//   - A reused PID is never signalled. Main processes are signalled only until they are reaped,
//     and other processes through a pidfd after a start time check.
//   - An exit is reported only after the entry's whole process tree has exited. It is first written
//     to a log that survives the supervisor.
//
// When a main process exits, the rest of its tree is killed. It first gets a moment to exit by itself, and the entry's
// stderr says so if it does not.
//
// The supervisor knows nothing about masters or applications. An entry is a process tree named by
// an opaque key. Its environment must have the marker variables HEARTH_WORKER_ID and either
// HEARTH_APP_ID with HEARTH_EXECUTOR_ID, or HEARTH_DRIVER_ID with HEARTH_DRIVER_ATTEMPT.
//
// An entry's main process is the one that the request started. Its parent is a shim, a small copy
// of this binary that changes to the entry's user, directory and cgroup before the exec. A scan
// reads all processes in /proc. A leased entry is a singleton: the supervisor kills it when the
// agent stops renewing the Lease.
//
// If cgroups are available, each entry has one, which limits its memory and its number of processes
// and threads. Package limits watches them, and kills an entry that runs into a limit or causes a
// shortage on the host. The entry's Exit then says so.
//
// Client.Sample measures the CPU time and memory of entries, from their cgroups or else from /proc.
//
// An orphan that has left its process group and cleared its environment may escape its entry. With
// cgroups, it must also leave its cgroup. Without them, it must lose its parent between two sweeps. It is
// killed when the supervisor is idle or exits. Setuid programs lose their Pdeathsig. The package is Linux only.
package supervisor
