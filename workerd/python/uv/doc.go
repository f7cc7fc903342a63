// Package uv builds the uv commands that resolve and install a workload's Python requirements, and
// interprets their output (ADR 0033). It runs nothing itself.
package uv
