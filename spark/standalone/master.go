package standalone

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// WarnMaster logs the settings that a master with configuration c ignores. It reads environ, and the
// directory that its SPARK_CONF_DIR or SPARK_HOME names.
func WarnMaster(log hclog.Logger, c config.MasterConfig, environ []string) {
	env := launch.ParseEnv(environ)
	if home := env["SPARK_HOME"]; env["SPARK_CONF_DIR"] == "" && home != "" {
		env["SPARK_CONF_DIR"] = filepath.Join(home, "conf")
	}
	err := scanScript(env)
	s := Read(Master, env, os.Open)
	if err != nil {
		s.errs = append(s.errs, fmt.Errorf("spark-env.sh: %w", err))
	}
	tokens := AnyIf(c.Access.Tokens == config.TokensRequired)
	s.Warn(log, Equivalents{
		"SPARK_LOCAL_IP":                      c.Network.Bind,
		"SPARK_LOCAL_HOSTNAME":                c.Network.AdvertiseHost(),
		"SPARK_MASTER_HOST":                   c.Network.AdvertiseHost(),
		"SPARK_MASTER_PORT":                   strconv.Itoa(c.Spark.Port.Number),
		"SPARK_MASTER_WEBUI_PORT":             strconv.Itoa(c.Network.HTTPPort),
		"spark.authenticate":                  AnyIf(c.Spark.SecretFile != ""),
		"spark.ssl.*":                         AnyIf(c.TLS.Enabled() || c.Spark.TLS.Enabled()),
		"spark.ssl.rpc.enabled":               AnyIf(c.Spark.TLS.Enabled()),
		"spark.acls.enable":                   tokens,
		"spark.master.rest.filters":           tokens,
		"spark.ui.killEnabled":                tokens,
		"spark.master.rest.enabled":           strconv.FormatBool(!c.Spark.RESTPort.Off),
		"spark.master.rest.port":              strconv.Itoa(c.Spark.RESTPort.Number),
		"spark.ui.reverseProxy":               AnyIf(c.Spark.ReverseProxy),
		"spark.log.structuredLogging.enabled": AnyIf(c.Log.Format == config.LogFormatJSON),
		"spark.worker.timeout":                strconv.Itoa(int(c.Scheduler.WorkerUnreachableTimeout.Seconds())),
		"spark.deploy.recovery*":              AnyIf(c.Raft.BootstrapExpect > 1),
	})
}

// scanScript adds the assignments in spark-env.sh to env, without expanding them. That is enough for
// warnings. Running the script would give its author access to the master's keys.
func scanScript(env launch.Env) error {
	script, err := readFile(os.Open, env["SPARK_CONF_DIR"], "spark-env.sh")
	if err != nil {
		return err
	}
	words, err := sparkconf.SplitOptions(usertext.HashComment.ReplaceAllString(usertext.Lenient(script), ""))
	for _, word := range words {
		name, value, ok := strings.Cut(strings.TrimSpace(word), "=")
		name = strings.TrimSuffix(name, "+")
		switch {
		case !ok || !strings.HasPrefix(name, "SPARK_") || name == "SPARK_CONF_DIR":
		case strings.HasSuffix(name, "_OPTS"): // usually built up in several steps
			env[name] += " " + value
		default:
			env[name] = value
		}
	}
	return err
}
