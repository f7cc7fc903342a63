// Package cmdutil provides what hearth commands share: streams, exit codes, cluster connections,
// output formatting and the groups of flags in help.
package cmdutil
