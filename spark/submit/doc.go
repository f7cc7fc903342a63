// Package submit runs Spark applications in cluster mode. It converts a submission to a
// model.JobSpec, and submits, inspects and kills drivers for Spark's RPC and REST protocols.
//
// A driver is SparkSubmit of the worker's installation (see package launch), where
// Spark Standalone would start a
// DriverWrapper. Spark therefore fetches the application from any URL it supports, and Python
// applications work too.
package submit
