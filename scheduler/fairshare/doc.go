// Package fairshare holds the rules of preemption. It answers one question: may this waiting work
// stop those processes? Package preempt proposes the processes, and Trial.Weigh judges the proposal.
//
// The central rule is that a user may preempt another who keeps at least the same ratio. If
// Ann runs all 8 cores of a cluster and Ben waits, he may take 4 of them, but not 5.
//
// # Terms
//
//   - A tenant is one user in one queue. What it holds is added up in three scopes: the queue, the
//     user in all queues, and the user in that queue.
//   - A ratio is a tenant's allocation divided by its fair level, which scheduler.Divide computes from demand.
//   - A process is an executor or a cluster-mode driver; both are a model.Executor. It is live until
//     it is told to stop, and then stopping until it exits.
//   - A claim stops some processes, its victims, for waiting work, its claimant. The claimant gets a
//     hold for each process that it will start, which keeps others from using the freed capacity.
//   - The room of a worker is what is free or being freed by victims, minus the holds.
//   - A reservation is the place in line of work that is too large to claim by ratios. Processes that
//     start after the reservation are its borrowers, and it may preempt them. The rest is older work.
//   - An executor with unset cores takes all that it can get on its worker, and an elastic one does so
//     up to its profile's cores. As a victim it may be split: a smaller executor replaces it on the cores
//     that the claimant does not need.
//   - A Spark application is guaranteed if its tenant's level has room for its smallest executor.
//   - A gang is the executors of an application that can run only together, or not at all.
//   - A process is exempt if the claimant may never preempt it, such as a driver of equal priority.
//   - A Demand is what a claimant wants.
//   - A Trial is a what-if copy of the cluster, and an Effect is what one claim would change in it.
//     To weigh a claim is to compute its Effect, which says whether it fits and is fair.
//   - A tick is a reading of the cluster's clock, in ms.
//
// The package is deterministic and uses no clock or I/O. scheduler/preempt/DESIGN.md has the
// invariants and the proof that preemption stops.
package fairshare
