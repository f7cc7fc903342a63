// Package testcluster runs whole clusters in virtual time. Real masters, workers, clients, drivers
// and executors communicate over simnet in a testing/synctest bubble, with production timeouts.
// Only the supervisor and its processes are simulated; see processes.go. The tests of a master's
// components also use it, from external test packages. They reach a component through Master.Parts
// and script a worker's side of a session with FakeWorker.
//
//	func TestSimUnit_Scenario(t *testing.T) {
//		testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
//			c.StartMasters(3)
//			c.StartWorkers(3)
//			leader := c.Settled(20 * time.Second)
//			app := c.Submit(testcluster.Sleepers("work", 4))
//			c.Running(app, 4, 10*time.Second)
//			c.KillMaster(leader)
//			c.Settled(5 * time.Second)
//		})
//	}
//
// Run repeats a scenario for HEARTH_SIM_SEEDS seeds (default 3), starting at HEARTH_SIM_FIRST_SEED
// (default 0). The seed determines Cluster.Rand and the network, but not goroutine scheduling, so
// it reproduces the faults rather than every step. A failure prints the command to rerun the seed
// and the cluster's log at level HEARTH_SIM_LOG (default info).
//
// A daemon can go down in three ways. Stop is a graceful SIGTERM. Kill is SIGKILL: connections are
// reset, dials are refused and the data directory is frozen. PowerOff also drops the host's
// packets, and its processes vanish without an exit status.
//
// After the scenario, Run heals the network, restarts stopped masters and checks that:
//   - all masters have the same cluster ID and state hash, and the FSM invariants hold;
//   - resource accounting matches the running processes;
//   - every acknowledged application exists exactly once on every replica;
//   - no executor was launched twice.
package testcluster
