// Command repeat runs short tests many times to find flaky ones (ADR 0007). Run it from the root of
// the repository, through make repeat or make repeat-recent.
//
// Each test runs alone, in batches of a few seconds. The next batch goes to the test that has used
// the least time, so cheap tests finish first and a slow simulation cannot starve the others.
//
// It exits with 1 if a test failed. Running out of time is not a failure; the report names the tests
// that ran less often than requested. SIGINT ends the run early with the same report.
package main
