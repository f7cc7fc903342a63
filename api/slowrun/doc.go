// Package slowrun explains why a Spark job was slow, from the figures that its driver has kept about its longest
// stages. The CLI and the web UI both use it. All thresholds are in causes.go.
//
// The figures are untrusted, and the costs are estimates. A result is for people, and never affects a job.
package slowrun
