// Package bundle describes a cluster on the operator's machine, which need not run Linux. A [Cluster] is a directory
// with the CA and one [Bundle] for each host. Package install applies a bundle, and no daemon reads one. See ADR 0037.
package bundle
