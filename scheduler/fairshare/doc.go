// Package fairshare holds the rules of preemption: who may claim capacity, which executors may be
// stopped for it, and whether the result is fair. Only the leader applies these rules, so
// they can change without a feature level. It is pure. See docs/adr/0026-fair-shares.md.
package fairshare
