//go:build linux

package workerd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/python/uv"
)

// The interpreter counts its starts, and takes the place of uv too. It lacks nothing, so uv never runs.
func TestSparkExecutor_ListsPythonPackagesOnlyAfterChange(t *testing.T) {
	testtier.Real(t)
	dir, packages := t.TempDir(), t.TempDir()
	interpreter := filepath.Join(dir, "python3")
	writeScript(t, interpreter, fmt.Sprintf(`[ "$2" = compare ] || exit 1; echo >>%s/starts; echo %s >%s`,
		dir, packages, uv.SearchPathFile))
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark.Homes, r.cfg.Python.UV = []string{newSparkHome(t, "PYSPARK_PYTHON="+interpreter)}, interpreter
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	for n, step := range []struct {
		install    string
		wantStarts int
	}{{"", 1}, {"", 1}, {"pandas", 2}, {"", 2}} {
		if err := os.MkdirAll(filepath.Join(packages, step.install), 0o700); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the coarse clock of file times has passed the change", func() bool {
			_, changed := python.Stamp(nil, []string{interpreter, packages})
			return changed.Before(time.Now())
		})
		s.runSpark(ref(n), driver, "exit 0")
		s.reported(ref(n), model.ExecutorExited)
		if starts, _ := os.ReadFile(filepath.Join(dir, "starts")); len(starts) != step.wantStarts {
			t.Fatalf("executor %d: Python has started %d times, want %d", n, len(starts), step.wantStarts)
		}
	}
}

// The interpreter lacks pandas. It takes the place of uv too, and would fail as that.
func TestSparkExecutor_WarnsOfPackagesThatAreTurnedOff(t *testing.T) {
	testtier.Real(t)
	interpreter := filepath.Join(t.TempDir(), "python3")
	writeScript(t, interpreter, `[ "$2" = compare ] && echo 'basic pandas>=2'`)
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark.Homes = []string{newSparkHome(t, "PYSPARK_PYTHON="+interpreter)}
	r.cfg.Python = config.WorkerPython{UV: interpreter, SparkPackages: false}
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	s.runSpark(ref(0), driver, "exit 0")
	s.reported(ref(0), model.ExecutorExited)
	const want = "need pandas, which Hearth has not added because worker.pyspark_packages is false"
	if got, err := r.log(ref(0), api.LogStderr, false); !strings.Contains(got, want) {
		t.Errorf("got stderr %q, %v, want %q in it", got, err, want)
	}
}

// The interpreter lacks pandas, and takes the place of uv too. Builds and their failures are kept for each owner.
func TestSparkExecutor_OfferReportsPackagesThatCannotBeInstalled(t *testing.T) {
	testtier.Real(t)
	const lacksPandas = `[ "$2" = compare ] && { echo 'basic pandas>=2'; exit; }; `
	const fails = lacksPandas + "exit 2"
	const installs = lacksPandas + `[ "$1" != venv ] || { mkdir -p venv/bin venv/lib/python3.11; ln -s /bin/true venv/bin/python; }`
	interpreter := filepath.Join(t.TempDir(), "python3")
	writeScript(t, interpreter, fails)
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark.Homes = []string{newSparkHome(t, "PYSPARK_PYTHON="+interpreter)}
	r.cfg.Python = config.WorkerPython{UV: interpreter, SparkPackages: true}
	r.start()
	t.Cleanup(r.stop)
	s, reported := leader.welcomed(3), false
	for n, step := range []struct {
		name, owner, script string
		want                bool
	}{
		{"a failed build", "ann", fails, true},
		{"a successful build", "bob", installs, false},
		{"a remembered failure", "ann", installs, false},
		{"another failed build", "carl", fails, true},
		{"a cached environment", "bob", fails, true},
		{"a host that has the packages", "dora", "true", false},
	} {
		writeScript(t, interpreter, step.script)
		o := s.launch(ref(n))
		o.Owner, o.Spec.Kind, o.Spec.DriverAddr, o.Spec.Spark = step.owner, model.KindSpark, driver, &model.SparkSpec{MainClass: "echo ran"}
		s.send(wire.WorkerDown{Launch: o})
		r.awaitOutput(t, ref(n))
		if step.want != reported {
			s, reported = leader.welcomed(3), step.want
		}
		var current model.Offer
		if err := r.worker.agent.do(t.Context(), func() { current = r.worker.agent.offer }); err != nil {
			t.Fatal(err)
		}
		for _, offer := range []model.Offer{s.hello.Offer, current} {
			w := model.Worker{State: model.WorkerAlive, Offer: offer}
			named := strings.Contains(w.Health(), "pandas for Spark") && strings.Contains(w.Health(), "--python-index")
			if w.Unhealthy() != step.want || named != step.want || offer.Fault != "" {
				t.Fatalf("after %s: got health %q, want a report with the fix: %t, and no fault", step.name, w.Health(), step.want)
			}
		}
	}
}

// No job runs. The interpreter counts its starts, and takes the place of uv too.
func TestWorker_ReportsRecordedPackagesUntilTheyCanBeInstalled(t *testing.T) {
	testtier.Real(t)
	dir, packages := t.TempDir(), t.TempDir()
	interpreter := filepath.Join(dir, "python3")
	writeScript(t, interpreter, fmt.Sprintf(`echo >>%s/starts
		[ "$2" = compare ] && { echo %[2]s >%[3]s; [ -e %[2]s/pandas ] || echo 'basic pandas>=2'; exit; }
		[ -e %[1]s/index ] || { echo >>%[1]s/failures; exit 2; }
		[ "$1" != venv ] || { mkdir -p venv/bin venv/lib/python3.11; ln -s /bin/true venv/bin/python; }`, dir, packages, uv.SearchPathFile))
	count := func(name string) int {
		data, _ := os.ReadFile(filepath.Join(dir, name))
		return len(data)
	}
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark.Homes, r.cfg.HealthInterval = []string{newSparkHome(t, "PYSPARK_PYTHON="+interpreter)}, 5*time.Millisecond
	r.cfg.Python = config.WorkerPython{UV: interpreter, SparkPackages: true}
	wantHello := func(after string, want bool) {
		t.Helper()
		if got := leader.welcomed(3).hello.Offer.Withdrawn; strings.HasPrefix(got, "pandas for Spark") != want {
			t.Fatalf("after %s: got report %q, want one of pandas: %t", after, got, want)
		}
	}
	failInstaller := func() {
		t.Helper()
		if err := python.SaveFailure(r.cfg.DataDir, r.worker.agent.python.Sparks[0].Version, []string{"pandas"}); err != nil {
			t.Fatal(err)
		}
		wantHello("the installer's check", true)
	}
	r.start()
	t.Cleanup(r.stop)
	wantHello("the first start", false)
	if got := count("starts"); got != 0 {
		t.Errorf("Python or uv has started %d times without a recorded failure, want 0", got)
	}

	failInstaller()
	eventually(t, "a retry has failed and another has begun", func() bool { return count("failures") >= 2 })
	r.stop()
	r.start()
	wantHello("a restart", true)
	writeScript(t, filepath.Join(dir, "index"), "")
	wantHello("the index has returned", false)

	if err := os.Remove(filepath.Join(dir, "index")); err != nil {
		t.Fatal(err)
	}
	failInstaller()
	writeScript(t, filepath.Join(packages, "pandas"), "")
	wantHello("the host has got the packages", false)
}
