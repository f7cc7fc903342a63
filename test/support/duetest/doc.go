// Package duetest compares a schedule's recorded runs with the processes that really started. The simulated and
// the real chaos tests share it.
package duetest
