// Package tasksched assigns an application's tasks to its executors, like Spark's TaskScheduler.
//
// The leader announces executors through [Updates]. Each executor then connects to the [Scheduler]
// and authenticates with its secret. An unresponsive executor first becomes suspect and is later
// removed. Every task gets exactly one result: tasks on a lost executor are rerun, and duplicate
// results are dropped. Short tasks are batched and prefetched; see prefetch.go. Retries avoid the
// workers where they failed (retry.go), and bad workers are excluded (exclude.go).
//
// One goroutine, the loop, owns all scheduling state. Other goroutines reach it through batching
// queues (submitQueue, mailbox, Updates and resultQueue) or Scheduler.call. Each executor stream has
// a sender, a receiver and an output fetcher. Tasks have no goroutines of their own.
package tasksched
