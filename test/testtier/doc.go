// Package testtier divides tests into short, long and full-scale runs (ADR 0007).
// Only tests import it.
package testtier
