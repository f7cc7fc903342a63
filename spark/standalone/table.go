package standalone

import (
	"path"
	"slices"
	"strings"
)

// row describes settings with the same equivalent. docs/internals/standalone.md lists the same rows.
type row struct {
	names   string // patterns for path.Match, separated by spaces
	instead string // Markdown
	// harmless is the value that asks for what Hearth does anyway. Empty means "false".
	harmless string
}

// Texts of rows without an equivalent. A row whose text starts with honoured causes no warning.
const (
	honoured  = "honoured"
	notNeeded = "not needed"
	none      = "none"
)

// sharedRows returns the settings that both of Spark's daemons read.
func sharedRows() []row {
	return []row{
		{"SPARK_LOCAL_IP", "`--bind`", ""},
		{"SPARK_LOCAL_HOSTNAME SPARK_PUBLIC_DNS", "`--advertise`", ""},
		{"spark.authenticate spark.authenticate.secret* spark.network.crypto.*", "`--spark-secret-file`", ""},
		{"spark.ssl.useNodeLocalConf", "none; processes use their application's `spark.ssl.*`", ""},
		{"spark.ssl.*", "`--tls-dir`; on masters also the key `http.cert_file`", ""},
		{"spark.acls.enable spark.*.acls spark.*.acls.groups spark.ui.filters", "`--tokens required` on masters", ""},
		{"spark.worker.timeout", "the key `scheduler.worker_unreachable_timeout` on masters", "60"},
		{"spark.metrics.conf* metrics.properties", "`/metrics`", ""},
		{"spark.log.structuredLogging.enabled", "`--log-format json`", ""},
		{
			"SPARK_LOG_DIR SPARK_LOG_MAX_FILES SPARK_PID_DIR SPARK_IDENT_STRING SPARK_NICENESS SPARK_SSH_*",
			"systemd; daemons log to stderr", "",
		},
		{"SPARK_DAEMON_MEMORY SPARK_DAEMON_CLASSPATH SPARK_SHUFFLE_OPTS", honoured + " by the shuffle service", ""},
	}
}

func masterRows() []row {
	return []row{
		{"SPARK_MASTER_HOST SPARK_MASTER_IP spark.master.rest.host", "`--bind`, `--advertise`", ""},
		{"SPARK_MASTER_PORT", "`--spark-port`", "7077"},
		{"SPARK_MASTER_WEBUI_PORT spark.master.ui.port", "`--http-port`", "8080"},
		{"spark.master.rest.enabled", "`--spark-rest-port`", "true"},
		{"spark.master.rest.port", "`--spark-rest-port`", "6066"},
		{"spark.master.rest.filters spark.master.ui.decommission.allow.mode", "`--tokens required`", ""},
		{"spark.ui.killEnabled", "`--tokens required`", "true"},
		{"spark.master.rest.allowedAppResourcePatterns", "none; limit who submits with `--tokens required`", ""},
		{"spark.ssl.rpc.enabled", "the keys `spark.tls_cert_file`, `spark.tls_key_file`", ""},
		{"spark.ui.reverseProxy", "the key `spark.reverse_proxy`", ""},
		{"spark.deploy.recovery* spark.deploy.zookeeper.*", "`--bootstrap-expect`, `--join`, `--data-dir`", "NONE"},
		{"spark.deploy.defaultCores", "`default_cores` in `hearth settings`", ""},
		{"spark.deploy.spreadOut spark.deploy.spreadOutApps", "`spread_out_apps` in `hearth settings`", "true"},
		{"spark.deploy.spreadOutDrivers", "`spread_out_drivers` in `hearth settings`", "true"},
		{"spark.deploy.workerSelectionPolicy", "`worker_selection_policy` in `hearth settings`", "CORES_FREE_DESC"},
		{"spark.deploy.maxDrivers", "`max_drivers` in `hearth settings`", ""},
		{"spark.deploy.maxExecutorRetries", "`HEARTH_MAX_RETRIES`, per application", "10"},
		{"spark.deploy.retained*", "`history_retention`, `history_max_records` in `hearth settings`", "200"},
		{"spark.master.rest.maxThreads spark.master.rest.virtualThread.enabled", notNeeded, ""},
		{"spark.master.ui.historyServerUrl", "`history_server_url` in `hearth settings`", ""},
		{"spark.ui.reverseProxyUrl spark.dead.worker.persistence", none, ""},
		{"spark.deploy.* spark.master.*", none, ""},
	}
}

func workerRows() []row {
	return []row{
		{"SPARK_WORKER_CORES SPARK_WORKER_MEMORY", honoured + ", or `--cores`, `--memory`", ""},
		{"SPARK_LOCAL_DIRS spark.local.dir JAVA_HOME HADOOP_CONF_DIR YARN_CONF_DIR SPARK_DIST_CLASSPATH", honoured, ""},
		{"SPARK_WORKER_DIR", "`--work-dir`", ""},
		{"SPARK_WORKER_PORT", "`--grpc-port`", ""},
		{"SPARK_WORKER_WEBUI_PORT spark.worker.ui.port", "`--http-port`", ""},
		{"SPARK_WORKER_INSTANCES", "one worker per machine", "1"},
		{"spark.worker.idPattern", "`--name`", ""},
		{"spark.worker.resource* spark.resources.discoveryPlugin", "`--offer-resource` or `worker.discovery`", ""},
		{"spark.shuffle.service.enabled", "`--spark-shuffle-service`", ""},
		{"spark.shuffle.service.port", honoured + ", or `--spark-shuffle-port`", ""},
		{"spark.storage.cleanupFilesAfterExecutorExit spark.shuffle.service.fetch.rdd.enabled", honoured, ""},
		{"spark.worker.cleanup.appDataTtl", honoured + ", within `worker.work_budget`", ""},
		{"spark.worker.cleanup.enabled", "the key `worker.work_budget`; cleanup is always on", "true"},
		{
			"spark.executor.logs.rolling.maxSize spark.executor.logs.rolling.maxRetainedFiles",
			honoured + ", up to 99 older files", "",
		},
		{"spark.executor.logs.rolling.strategy", "only `size`; the default is 4 files of 64 MiB", "size"},
		{"spark.executor.logs.rolling.*", none, ""},
		{"spark.worker.driverTerminateTimeout", "`kill_grace` in `hearth settings`", "10s"},
		{"spark.worker.decommission.signal", "SIGPWR or `hearth worker drain`", "PWR"},
		{"spark.ssl.rpc.*Password", "`_SPARK_SSL_RPC_KEY_PASSWORD` and the like in `spark-env.sh`", ""},
		{
			"spark.worker.cleanup.interval spark.worker.*Retries spark.worker.preferConfiguredMasterAddress",
			notNeeded, "",
		},
		{"spark.worker.*", none, ""},
	}
}

// find returns the row with the longest pattern that matches name.
func find(rows []row, name string) (best row, found bool) {
	longest := 0
	for _, r := range rows {
		for pattern := range strings.FieldsSeq(r.names) {
			if ok, _ := path.Match(pattern, name); ok && len(pattern) > longest {
				best, longest = r, len(pattern)
			}
		}
	}
	return best, longest > 0
}

// rowsOf returns the rows that a daemon reports. Workers include the master's, because hosts usually
// share conf/ and a master may not have it.
func rowsOf(role Role) []row {
	if role == Master {
		return slices.Concat(sharedRows(), masterRows())
	}
	rows := masterRows()
	for i := range rows {
		r := &rows[i]
		if strings.HasPrefix(r.instead, "`--") || strings.HasPrefix(r.instead, "the key") {
			r.instead += " on masters"
		}
	}
	return slices.Concat(sharedRows(), rows, workerRows())
}
