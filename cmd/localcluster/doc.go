// Package localcluster runs Hearth daemons as local child processes, for the demo, benchmarks and
// end-to-end tests. It also defines the endpoint files in which daemons publish their addresses,
// and where a secure local cluster keeps its credentials.
package localcluster
