// Package model defines Hearth's domain types: IDs, states and their transitions, the kinds of job
// and their policies, and replicated records. It also holds the placement rules shared by the scheduler
// and the FSM, such as Fits and Wanted. Messages are in package wire, and views in package api.
//
// The package does no I/O, reads no clock and imports neither protobuf nor other Hearth packages.
// Records are immutable once published; use Clone to get a copy that can be modified.
//
// Fields named Tick are readings of the cluster clock, a replicated monotonic clock in milliseconds
// that drives all deadlines. Fields named Wall are Unix milliseconds, used only for display and
// IDs.
package model
