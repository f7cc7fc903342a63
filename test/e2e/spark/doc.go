// Package spark tests Hearth with real Spark. It also needs the spark build tag; run it with
// "make -C test/e2e spark".
//
// Loopback hides faults of addresses, credentials and file permissions. The rig (rig_test.go) is a
// deployment instead: three hosts in network and mount namespaces, each with a master and a worker
// under the package's users, and a client host. It needs root. TestSparkDeployment_Matrix runs the
// cases of deployment_cases_test.go on it; extend an axis there when Hearth gains a way to be
// deployed or to be given work.
package spark
