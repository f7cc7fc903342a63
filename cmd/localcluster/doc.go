// Package localcluster runs Hearth daemons as local child processes, for the demo, benchmarks and end-to-end tests. It
// also defines where such a cluster keeps its credentials if it is secured.
package localcluster
