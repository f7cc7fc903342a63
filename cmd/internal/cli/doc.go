// Package cli assembles the hearth command tree and runs it. The commands are implemented in the
// subpackages app, daemon, dev and operator, which share cmdutil. Only Linux has daemon and dev; see host.go.
//
// Commands use only the streams and environment they are given and return errors instead of
// exiting, so tests can run them in-process. Main maps errors to exit codes.
package cli
