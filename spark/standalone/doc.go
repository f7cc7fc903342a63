// Package standalone reads the configuration of Spark Standalone's master and worker, and reports the
// settings that have no effect on Hearth's daemons.
package standalone
