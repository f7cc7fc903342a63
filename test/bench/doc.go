// Package bench implements the hearth-bench benchmarks. Each one starts a
// local cluster with default settings, measures it against a peer in alternating
// runs, and compares the ratio with a target:
//
//   - [Place]: batched placements against etcd's single puts.
//   - [Run]: shell tasks against GNU parallel, with xargs as the upper limit.
//   - [Array]: a job array against Slurm.
//   - [Scale]: large clusters against a small one, and against fixed limits.
//   - [Width]: the CPU time of commands on large inputs, against standard tools or a small input.
//
// [Replay] needs no cluster. It compares the waits on a job log with EASY backfilling.
//
// A target is met when the lower end of the ratio's 95% confidence interval
// reaches it. A target whose peer is not installed counts as missed.
package bench
