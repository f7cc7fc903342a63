// Package scheduler places drivers and executors on workers. It follows Spark Standalone (FIFO
// order, spread-out or consolidated placement, five worker selection policies) and adds queues,
// fair shares, limits, labels and gangs.
//
// Scheduling is deterministic and uses no clock, goroutines or I/O. The same View yields the same
// plan, whether the Index is new or was updated incrementally. A plan is only a proposal: the FSM
// revalidates each placement with the same rules (model.Fits, model.Wanted).
//
// The entry point is Index.Pass. Pending demand is in queue.go and group.go, its order in lane.go,
// limits in scopes.go, free capacity in pool.go and tree.go, and Spark's core assignment algorithm
// in assign.go. Divide computes the fair levels, and Admission limits a user's Spark jobs by them.
package scheduler
