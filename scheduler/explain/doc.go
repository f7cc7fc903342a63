// Package explain computes why jobs are waiting or have failed. It implements
// `hearth why`, the reasons in `hearth job list`, and the shares and demand of `hearth queue list`.
//
// Explanations use the scheduler's own rules (model.Fits, model.Wanted, model.CoresLimit) and the
// codes in api.WhyCode. They are computed on demand from a View, so they never outlive their
// cause. The package uses no clock, goroutines or I/O.
//
// No reason may say that work is blocked if a scheduler pass over the same View places it. The
// tests in ../preempt/why_test.go check that, and list which codes mean "blocked".
//
// A worker is eligible for a request if it has the required labels and could fit the request when
// idle.
package explain
