// Package simulate implements `hearth operator simulate`. It runs a JSON [Scenario], or replays a [Trace] of past
// jobs in virtual time, through the real FSM, scheduler and preemption planner. There is no cluster and
// no process: launches and kills take effect immediately.
//
// The package defines the input and result formats and contains no scheduling rules.
package simulate
