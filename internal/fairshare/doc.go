// Package fairshare holds the rules of preemption: who may claim capacity, which executors may be
// stopped for it, and whether the result is fair. The scheduler searches for claims with these rules,
// and the FSM checks each claim with the same code. It is pure. See docs/adr/0026-fair-shares.md.
package fairshare
