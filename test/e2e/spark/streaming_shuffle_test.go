//go:build e2e && spark

package spark

import (
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/test/e2e"
)

// The executors refuse, so it does not matter how the driver was started. The session's setting is also how a user
// of Spark Connect opts in.
func TestSparkSecurity_StreamingShuffleNeedsConsent(t *testing.T) {
	s := slices.MaxFunc(allInstalls(t), byRelease)
	countInMatrix(t, s.Version)
	if release.Compare(s.Version, "4.3") < 0 {
		t.Skip("needs Spark 4.3")
	}
	s.Env = []string{"JAVA_TOOL_OPTIONS=" + e2e.QuickJVM}
	c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
	requireSparkSecret(t, c)
	token, script := c.CreateToken(t, model.RoleSubmitter, ann), e2e.SparkTestdata(t, "real_time.py")
	want := func(t *testing.T, job *e2e.LoggedProcess, query, result string) {
		t.Helper()
		if got := job.AwaitLog(t, "query "+query+`: (.*)\n`)[1]; !strings.Contains(got, result) {
			t.Errorf("the query %s: got %q, want %q", query, got, result)
		}
	}

	t.Run("client mode", func(t *testing.T) {
		size := e2e.SparkConf{"spark.cores.max": "4", "spark.executor.cores": "4", "spark.executor.memory": "1g"}
		job := s.Start(t, c.SparkConfOf(t, token, size), "spark-submit", "--master", e2e.SparkURL(c.Masters...), script,
			"micro-batch", "real-time", "real-time-with-consent")
		want(t, job, "micro-batch", "succeeded")
		want(t, job, "real-time", "accept that with "+jvm.StreamingShuffleProperty+"=true")
		want(t, job, "real-time-with-consent", "succeeded")
		job.Succeed(t)
	})
	t.Run("cluster mode", func(t *testing.T) {
		env := append([]string{config.EnvMasters + "=" + c.Leader(t).GRPC, config.EnvTokenFile + "=" + token}, s.Env...)
		job := e2e.StartLogged(t, "cluster mode", env, e2e.Binary, "spark", "submit", "--follow", "--env", "JAVA_TOOL_OPTIONS",
			"-c", "spark.cores.max=4", "-c", "spark.executor.cores=4", "-c", "spark.executor.defaultJavaOptions="+e2e.QuickJVM,
			"-c", jvm.StreamingShuffleProperty+"=true", script, "real-time", "real-time-without-consent")
		want(t, job, "real-time", "succeeded")
		want(t, job, "real-time-without-consent", "Hearth refuses this query")
		job.Succeed(t)
	})
}
