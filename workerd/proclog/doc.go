// Package proclog reads the stdout, stderr and event log of executors and drivers from the work
// directory. Reader streams them to clients, Open serves the log archive, and Diagnoser finds the cause
// of a failure in them. Package logfile writes and rotates them.
package proclog
