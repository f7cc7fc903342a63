// Command skips summarizes the skipped tests in the output of go test -json.
//
//	skips [-strict] TARGET FILE
//
// With -strict, it fails if allowed.txt does not permit a skip in that make target. make ci is
// strict, because a test that is skipped there never runs (ADR 0007).
package main
