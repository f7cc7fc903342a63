// Package driverstate shows a cluster-mode driver in the states that Spark Standalone has for it.
//
// Hearth keeps a driver as a job like any other. Spark's clients expect the finer states of
// org.apache.spark.deploy.master.DriverState, which this package derives from the job's record.
package driverstate
