// Package e2e is the harness of the end-to-end tests, which run the hearth binary as real processes
// and kill, pause and firewall them. It starts clusters with "hearth demo start". After
// each test, all live masters must have the same state hash and no process may be left behind.
//
// The tests are in the subdirectories, by subject, and in test/bench/compare. They need the e2e
// build tag; run them with "make -C test/e2e all". They must pass beside other packages, so a
// threshold of speed or size goes through testtier.Timed. A helper belongs here once a second
// package needs it.
package e2e
