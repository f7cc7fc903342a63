//go:build e2e && !race

package e2e

// BuildFlags are extra flags of go build for the binary under test.
var BuildFlags []string
