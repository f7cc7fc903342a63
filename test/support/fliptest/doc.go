// Package fliptest injects storage faults. It corrupts each file in a data directory, so that a test
// can check how a daemon reacts, makes syncs fail, and detects changes to a directory. Only tests
// import it.
package fliptest
