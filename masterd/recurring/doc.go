// Package recurring is the leader loop for named jobs (model.NamedJob). It starts the runs of schedules, chains and
// backfills, and delivers events to webhooks. It also triggers the checks for downtime and recovery, and
// reports stalled streams.
//
// The loop keeps nothing that a new leader needs. It proposes what the replicated records ask for, and the FSM
// rejects a proposal that is repeated or out of date. See docs/internals/adr/0040-named-jobs.md.
package recurring
