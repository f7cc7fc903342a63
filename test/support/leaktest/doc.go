// Package leaktest reports goroutines that tests leave behind: [Main] for a test binary and
// [Bubble] for a test in virtual time. Only tests and test harnesses import it.
package leaktest
