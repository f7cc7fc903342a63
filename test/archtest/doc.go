// Package archtest checks the source tree against the architecture rules in table.go: layers,
// forbidden imports and exclusive imports. It also checks package comments, go.mod, fuzz coverage
// of listeners, references to tests in the docs and the Makefile, and that every test is in a tier.
//
// It keeps conditions in product code plain. The rest of the style is in .golangci.yml.
package archtest
