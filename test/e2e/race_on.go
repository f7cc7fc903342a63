//go:build e2e && race

package e2e

// BuildFlags make the binary under test report data races when the tests do.
var BuildFlags = []string{"-race"}
