// Package compare holds the benchmarks that run as tests on the end-to-end harness: failover against
// etcd, Spark against Standalone, and a smoke test of hearth-bench. Run them with "make -C test/bench".
package compare
