// Package enumtest lists the constants of a string type, so that a test can cover all of them.
package enumtest
