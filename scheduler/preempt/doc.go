// Package preempt chooses which processes to stop so that waiting work can start. It proposes victims,
// and package fairshare judges them.
//
// The leader calls Planner.Pass for each scheduling pass and Planner.Plan after it. Pass notes which
// work waits. After preempt_after, Plan returns claims for that work, and once the victims have exited,
// Pass places the work on the freed capacity. A Spark job needs only free memory for that, because it may
// share cores.
//
// # Terms
//
//   - A tenant is one user in one queue. A process is an executor or a cluster-mode driver.
//   - A claim stops some processes, its victims, for waiting work, its claimant. The claimant gets a
//     hold for each process that it will start, which keeps others from using the freed capacity.
//     That is the ordinary model.ClaimKind. The others overbook, resize, pause and reserve.
//   - The room of a worker is what is free or being freed by victims, minus the holds.
//   - A wave is the claims of one call of Plan. It has phases, in which a Search finds them, one
//     request after another. A request is what one profile of a job wants.
//   - A draft is a claim under construction. To weigh it is to ask fairshare whether it fits and is fair.
//   - A gang is the executors of an application that can run only together, or not at all.
//   - A victim with unset or elastic cores is split: a smaller executor replaces it on the cores that are left.
//   - A worker is overbooked while its room has fewer than zero cores. Memory is never overbooked.
//   - A patient job is a Spark job that makes progress while it waits. Its Spark victims of equal priority are
//     first paused: they get no new tasks. A victim is ready once it is idle, or its tasks have had TaskGraceMs.
//   - A resize replaces a job's own executors on one worker. It shrinks one to end overbooking, or merges several.
//   - In a handover, a stream's only executor runs tasks until its smaller replacement has started.
//   - A reservation is the place in line of work that is too large to claim by ratios. Processes that
//     start after the reservation are its borrowers, and it may preempt them. The rest is older work.
//   - A process is exempt if the claimant may never preempt it, such as a driver of equal priority.
//     A Closure closes workers to new exempt borrowers, so that a reservation can start.
//   - A command that runs at most once fails if it is preempted, so it is the last choice. See at_most_once.go.
//   - An idle Spark Connect server yields: it stops for waiting work regardless of ratios. See Yield.
//   - A tick is a reading of the cluster's clock, in ms.
//
// Like package scheduler, it is deterministic and uses no clock, goroutines or I/O. DESIGN.md has the
// invariants, the proof that preemption stops, and a map of the files.
package preempt
