// Package testtier divides tests into short, long and full-scale runs (ADR 0007).
// Only tests and test harnesses import it.
package testtier
