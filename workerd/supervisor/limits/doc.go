// Package limits shares a host's memory, CPU and process IDs between process trees, with cgroup v1 or v2.
// ADR 0031 explains the policy. It creates these cgroups below its own, in each hierarchy:
//
//	BASE/hearth-supervisor      the agent and the supervisor (v2 only)
//	BASE/hearth-x-HASH          the Tree of one worker
//	BASE/hearth-x-HASH/x-N      one Group per executor, driver or shuffle service
//
// A Group may use idle memory beyond its allocation. What it uses above that is its excess, and when the host runs
// short, the Group with the largest excess is killed. A Group's ceiling is the memory limit that is set in the kernel,
// which moves with the idle memory. "Task" has the kernel's meaning: a process or a thread.
//
// With v2, BASE must be delegated, like the cgroup of a systemd unit with Delegate=yes.
package limits
