// Package fliptest corrupts each file in a data directory, so that
// a test can check how a daemon reacts, and detects changes to a directory. Only tests import it.
package fliptest
