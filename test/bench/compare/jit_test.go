//go:build e2e && spark

package compare

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// Runs a five-minute SQL job with Hearth's JIT thresholds and with the JVM's. They run concurrently, so that they
// see the same load, and are compared up to the last round that both have completed.
func TestJIT_Benchmark(t *testing.T) {
	s := e2e.StandaloneInstall(t)
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 4, Memory: "8g"}, s)
	end := time.Now().Add(5 * time.Minute)
	start := func(options string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, "job", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--follow", "--total-executor-cores", "1",
			"-c", "spark.ui.enabled=false", "-c", "spark.driver.extraJavaOptions="+options, "-c", "spark.executor.extraJavaOptions="+options,
			e2e.SparkTestdata(t, "long_sql.py"), fmt.Sprint(end.Unix()))
	}
	jobs := []*e2e.LoggedProcess{start("-Dunused"), start("-XX:+TieredCompilation")}
	for time.Now().Before(end) && jobs[0].Running() && jobs[1].Running() {
		<-time.After(time.Second)
	}
	var totals [2][][3]float64
	for i, job := range jobs {
		if err := json.Unmarshal([]byte(job.AwaitLog(t, `\[\[[\d., \[\]]+\]\]`)[0]), &totals[i]); err != nil {
			t.Fatal(err)
		}
	}
	hearth, jvm := totals[0], totals[1]
	t.Logf("hearth: %.1f\njvm: %.1f", hearth, jvm)
	r, last := bench.NewReport("jit"), min(len(hearth), len(jvm))-1
	for i, metric := range []string{"wall time", "driver's CPU time", "executor's CPU time"} {
		r.Figure(metric+", hearth", "s", []float64{hearth[last][i]})
		r.Figure(metric+", jvm", "s", []float64{jvm[last][i]})
		r.AtMost(metric+", hearth / jvm", hearth[last][i]/jvm[last][i], 1)
		r.Figure(metric+" of the second half, hearth / jvm", "", []float64{(hearth[last][i] - hearth[last/2][i]) / (jvm[last][i] - jvm[last/2][i])})
	}
	r.Note("%d rounds with Spark %s; %s.", last+1, s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}
