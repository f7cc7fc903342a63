// Package metrics creates a daemon's Prometheus registry, with the metrics that masters and workers both export: those
// of the Go runtime, the build, gRPC calls, limits and the certificate.
//
// Package masterd/exporter adds a master's own metrics, and package workerd adds a worker's.
package metrics
