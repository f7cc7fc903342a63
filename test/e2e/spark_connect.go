//go:build e2e && spark

package e2e

import (
	"fmt"
	"slices"
	"testing"
)

// ConnectServerWarm is what a server logs once it has warmed up.
const ConnectServerWarm = "The Spark Connect server is warm"

// ConnectPython returns a Python that has the released pyspark-client.
func ConnectPython(t testing.TB) string {
	t.Helper()
	return PythonEnv(t, "connect") + "/bin/python"
}

// StartConnectClient runs snippets in ConnectPython, with the session spark for an sc:// URL. The first
// request is up to the caller.
func (s SparkInstall) StartConnectClient(t testing.TB, url string) *SparkDriver {
	t.Helper()
	return s.StartConnectClientIn(t, ConnectPython(t), url)
}

// StartConnectClientIn is StartConnectClient for another Python.
func (s SparkInstall) StartConnectClientIn(t testing.TB, python, url string) *SparkDriver {
	t.Helper()
	d := s.StartSnippets(t, func(script ...string) *LoggedProcess {
		return StartLogged(t, "Connect client", s.Env, slices.Concat(s.Wrapper, []string{python}, script)...)
	})
	d.Eval(t, fmt.Sprintf("url = %q; spark = SparkSession.builder.remote(url).getOrCreate()", url))
	return d
}

// StartConnectServer starts Spark's own Connect server in client mode, and returns its sc:// URL.
func (s SparkInstall) StartConnectServer(t testing.TB, master string, conf SparkConf) string {
	t.Helper()
	server := s.Start(t, conf, "spark-submit", "--master", master, "--class", "org.apache.spark.sql.connect.service.SparkConnectServer",
		"-c", "spark.connect.grpc.binding.address="+s.Host, "-c", "spark.connect.grpc.binding.port=0")
	return "sc://" + s.Host + ":" + server.AwaitLog(t, `Spark Connect server started at: \S+:(\d+)\n`)[1]
}
