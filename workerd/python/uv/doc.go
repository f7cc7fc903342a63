// Package uv builds the uv commands that resolve and install a job's Python requirements, and
// interprets their output (ADR 0033). It runs nothing itself.
//
// A lock lists the exact versions that a resolution has chosen. A supplement holds the packages that
// PySpark needs and a host's Python lacks. A parameter named spark is a release of Spark, such as "4.0.1".
package uv
