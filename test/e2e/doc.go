// Package e2e tests the hearth binary as real processes, which it kills, pauses and firewalls. The
// harness starts clusters with "hearth demo --keep --no-job".
//
// The tests need the e2e build tag; run them with "make e2e". After each test, all live masters
// must have the same state hash and no process may be left behind.
//
// The tests in spark*_test.go run real Spark and also need the spark build tag; run them with
// "make spark-test". "make chaos" runs the random faults of chaos_test.go.
package e2e
