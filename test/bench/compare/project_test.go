//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// Times a project with pandas and PyArrow on `hearth dev`, from the user's command to its exit, with and without an
// edit to its own code. It reports a missed target without failing.
func TestProject_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("project")
	u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home, "PATH=/usr/bin:"+os.Getenv("PATH")+":"+filepath.Dir(e2e.UV(t)))
	dev := u.Start(t)
	timed := func(script string) float64 {
		began := time.Now()
		e2e.StartLogged(t, "shell", u.Env, "sh", "-ec", "mkdir -p ~/shop; cd ~/shop\n"+script, e2e.Binary).Succeed(t)
		return float64(time.Since(began).Milliseconds())
	}
	const submit = `"$0" spark submit --follow --project . jobs/etl.py | grep "udf: $(cat src/shop/greeting.txt)"`
	timed(e2e.ProjectScript(t, "uv") + "uv add -q --no-sync pandas pyarrow")
	r.Figure("first run", "ms", []float64{timed(submit)})
	var pairs bench.Pairs
	for round := range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		edit := fmt.Sprintf("echo edit %d >src/shop/greeting.txt\n", round)
		runs := []func(){
			func() { pairs.A = append(pairs.A, timed(edit+submit)) },
			func() { pairs.B = append(pairs.B, timed(submit)) },
		}
		if round%2 == 1 {
			slices.Reverse(runs)
		}
		for _, run := range runs {
			run()
		}
	}
	u.Stop(t, dev, syscall.SIGINT)
	r.Figure("after an edit", "ms", pairs.A)
	r.Figure("unchanged", "ms", pairs.B)
	r.RatioAtMost("after an edit / unchanged", pairs, 1.15)
	r.Note("Spark %s; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}
