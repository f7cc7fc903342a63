// Package testtier divides tests into short, long and full-scale runs (ADR 0007).
// Call Long, Real, Size and Nightly in the test function itself, where tools/long-tests.sh finds them.
// Only tests and test harnesses import it.
package testtier
