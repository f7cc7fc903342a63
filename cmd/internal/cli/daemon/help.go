package daemon

import (
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// groupMasterFlags arranges the help of `hearth master`.
func groupMasterFlags(cmd *cobra.Command) {
	cmdutil.GroupFlags(cmd, "Common flags",
		"config", "data-dir", "bind", "advertise", "join", "bootstrap-expect", "name", "log-level", "log-format")
	cmdutil.GroupFlags(cmd, "Spark flags",
		"spark-port", "spark-rest-port", "spark-reverse-proxy", "spark-reverse-proxy-port",
		"spark-history-memory", "spark-history-idle-timeout")
	cmdutil.GroupFlags(cmd, "Spark Connect flags",
		"spark-connect-port", "spark-connect-version", "spark-connect-properties-file",
		"spark-connect-idle-timeout", "spark-connect-yield-after", "spark-connect-start-timeout")
	cmdutil.GroupFlags(cmd, "Access and secret flags", "tokens", "secrets-key-file", "spark-secret-file")
	cmdutil.GroupFlags(cmd, "Log archive flags",
		"archive-store", "archive-s3-endpoint", "archive-retention", "archive-user-quota",
		"archive-executor-tail", "archive-driver-tail")
	cmdutil.GroupFlags(cmd, "Upload flags", "upload-dir", "upload-user-quota", "upload-retention")
	cmdutil.GroupFlags(cmd, "Failure detection flags",
		"worker-heartbeat", "worker-failed-timeout", "worker-unreachable-timeout", "singleton-lease",
		"driver-timeout")
	cmdutil.GroupFlags(cmd, "Raft flags", "raft-preset", "snapshot-threshold", "snapshot-interval")
	cmdutil.GroupFlags(cmd, cmdutil.ConnectionFlags,
		"grpc-port", "raft-port", "serf-port", "http-port", "http-public-url", "tls-dir", "tls-ca-file",
		"tls-cert-file", "tls-key-file", "gossip-key-file", "allow-insecure", "http-client-auth",
		"http-cert-file", "http-key-file", "spark-tls-cert-file", "spark-tls-key-file", "spark-tls-ca-file")
}

// groupWorkerFlags arranges the help of `hearth worker`.
func groupWorkerFlags(cmd *cobra.Command) {
	cmdutil.GroupFlags(cmd, "Common flags",
		"config", "data-dir", "bind", "advertise", "join", "masters", "name", "log-level", "log-format")
	cmdutil.GroupFlags(cmd, "Resource flags", "cores", "memory", "label", "resources", "discovery")
	cmdutil.GroupFlags(cmd, "Spark flags",
		"spark-home", "spark-shuffle-service", "spark-shuffle-port", "spark-class-sharing", "spark-secret-file")
	cmdutil.GroupFlags(cmd, "Python flags", "python-index", "python-cache", "pyspark-packages", "uv")
	cmdutil.GroupFlags(cmd, "Disk flags", "work-dir", "work-budget", "artifact-cache")
	cmdutil.GroupFlags(cmd, "Account and isolation flags",
		"run-as", "shared-account", "shared-secrets", "sandbox", "min-uid", "pass-env")
	cmdutil.GroupFlags(cmd, "Health check flags", "health-command", "health-interval", "health-timeout")
	cmdutil.GroupFlags(cmd, cmdutil.ConnectionFlags,
		"grpc-port", "serf-port", "http-port", "tls-dir", "tls-ca-file", "tls-cert-file", "tls-key-file",
		"gossip-key-file", "allow-insecure", "http-client-auth")
}
