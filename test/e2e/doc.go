// Package e2e tests the hearth binary as real processes, which it kills, pauses and firewalls. The
// harness starts clusters with "hearth demo --keep --no-job".
//
// The tests need the e2e build tag; run them with "make e2e". After each test, all live masters
// must have the same state hash and no process may be left behind.
//
// The tests in spark*_test.go run real Spark and also need the spark build tag; run them with
// "make spark-test". "make chaos" runs the random faults of chaos_test.go.
//
// Loopback hides faults of addresses, credentials and file permissions. The rig (rig_test.go) is a
// deployment instead: three hosts in network and mount namespaces, each with a master and a worker
// under the package's users, and a client host. It needs root. TestSparkDeployment_Matrix runs the
// cases of deployment_cases_test.go on it; extend an axis there when Hearth gains a way to be
// deployed or to be given work.
package e2e
