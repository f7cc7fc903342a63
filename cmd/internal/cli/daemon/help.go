package daemon

import (
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// groupMasterFlags arranges the help of `hearth master`.
func groupMasterFlags(cmd *cobra.Command) {
	cmdutil.GroupFlags(cmd, "General flags",
		"config", "data-dir", "bind", "advertise", "join", "bootstrap-expect", "name", "log-level", "log-format")
	cmdutil.GroupFlags(cmd, "Spark flags", "spark-port", "spark-rest-port", "spark-connect-port", "spark-secret-file")
	cmdutil.GroupFlags(cmd, cmdutil.ConnectionFlags,
		"grpc-port", "raft-port", "serf-port", "http-port", "tls-dir", "tokens", "allow-insecure")
	cmdutil.ShortenHelp(cmd, "config", "data-dir", "bind", "advertise", "join", "bootstrap-expect", "tls-dir", "tokens")
}

// groupWorkerFlags arranges the help of `hearth worker`.
func groupWorkerFlags(cmd *cobra.Command) {
	cmdutil.GroupFlags(cmd, "General flags",
		"config", "data-dir", "bind", "advertise", "join", "masters", "name", "log-level", "log-format")
	cmdutil.GroupFlags(cmd, "Resource flags", "cores", "memory", "label", "offer-resource", "work-dir")
	cmdutil.GroupFlags(cmd, "Spark flags",
		"spark-home", "spark-shuffle-service", "spark-shuffle-port", "spark-secret-file")
	cmdutil.GroupFlags(cmd, "Account flags", "run-as", "shared-account")
	cmdutil.GroupFlags(cmd, cmdutil.ConnectionFlags, "grpc-port", "serf-port", "http-port", "tls-dir", "allow-insecure")
	cmdutil.ShortenHelp(cmd,
		"config", "data-dir", "bind", "advertise", "join", "tls-dir", "cores", "memory", "label", "spark-home")
}
