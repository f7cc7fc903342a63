// Package exporter defines a master's Prometheus metrics.
//
// [Activity] counts Raft and scheduler events as they happen. The gauges of [RegisterCluster] are computed on each
// scrape from the [web.Snapshot] that the web UI and the JSON API also show, so that all three agree.
//
// The table in docs/reference/metrics.md is generated from these definitions by `make golden`.
package exporter
