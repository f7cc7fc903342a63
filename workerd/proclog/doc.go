// Package proclog reads the stdout, stderr and event log of executors and drivers from the work
// directory. Reader streams them to clients, Open serves the log archive, and Diagnoser finds the cause
// of a failure in them. Package logfile writes and rotates them. The event log is Spark's record of an
// application's jobs and tasks, which the driver writes and the History Server reads.
package proclog
