// Package cli tests the CLI and the commands in the documentation.
package cli
