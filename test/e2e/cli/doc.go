// Package cli tests the CLI, the web UI and the commands in the documentation.
package cli
