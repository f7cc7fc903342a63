//go:build linux

package workerd

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
)

// newSparkHome returns a fake installation. Its java runs the last argument as a shell script, and
// its spark-class appends its PID to the file "pids" and sleeps.
func newSparkHome(t *testing.T, envScript string) string {
	t.Helper()
	home := t.TempDir()
	for name, text := range map[string]string{
		"jars/spark-core_2.13-4.0.5.jar": "",
		"conf/spark-env.sh":              "JAVA_HOME=$SPARK_HOME\n" + envScript,
		"bin/java":                       "#!/bin/sh\nfor script; do :; done\neval \"$script\"\n",
		"bin/spark-class":                "#!/bin/sh\necho $$ >> $SPARK_HOME/pids\nexec sleep 1000\n",
	} {
		path := filepath.Join(home, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	return home
}

// newSparkRig must not run in parallel tests: a concurrent fork can keep a new script open for
// writing, which makes it unexecutable.
func newSparkRig(t *testing.T, leader *fakeLeader, spark config.WorkerSpark) *rig {
	t.Helper()
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark, r.cfg.Cores = spark, 0
	r.start()
	t.Cleanup(r.stop)
	return r
}

// runSpark launches a Spark executor whose JVM is script.
func (s *fakeSession) runSpark(r model.ExecutorRef, driver, script string) {
	o := s.launch(r)
	o.Spec.Kind, o.Spec.DriverAddr, o.Spec.Spark = model.KindSpark, driver, &model.SparkSpec{MainClass: script}
	s.send(wire.WorkerDown{Launch: o})
}

func (r *rig) awaitOutput(t *testing.T, e model.ExecutorRef) (out string) {
	t.Helper()
	eventually(t, "the executor prints a line", func() bool {
		out, _ = r.log(e, api.LogStdout, false)
		return strings.HasSuffix(out, "\n")
	})
	return strings.TrimSpace(out)
}

func TestSparkExecutor_Lifecycle(t *testing.T) {
	testtier.Real(t)
	disk := t.TempDir()
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	home := newSparkHome(t, "SPARK_WORKER_CORES=37\nSPARK_LOCAL_DIRS=/dev/null/broken,"+disk)
	r := newSparkRig(t, leader, config.WorkerSpark{Homes: []string{home}})
	s := leader.welcomed(3)
	if st, err := r.worker.agent.Status(t.Context()); err != nil || st.Offer.Cores != 37 || st.Offer.Labels["spark/4.0"] != "true" {
		t.Errorf("got offer %+v (%v), want 37 cores and the label spark/4.0", st.Offer, err)
	}

	// On SIGTERM, the JVM exits with 0 only if its child is still there to be killed by SIGUSR1.
	s.runSpark(ref(0), driver, `sleep 1000 & trap 'kill -USR1 $!; wait $!; exit $(($? - 138))' TERM; echo $SPARK_EXECUTOR_DIRS; wait`)
	s.runSpark(ref(1), driver, `printf 'Caused by: no class\n\tat main\n' >&2; exit 1`)
	s.runSpark(ref(2), driver, `echo Too small maximum heap; exit 1`)
	s.runSpark(ref(3), "127.0.0.1:1", "exit 0")
	for n, want := range map[int]string{
		1: "exit code 1: no class",
		2: "exit code 1: Too small maximum heap",
		3: "could not be started: cannot connect to driver at 127.0.0.1:1: connection refused (check spark.driver.host)",
	} {
		if got := s.reported(ref(n), model.ExecutorFailed).Reason; got != want {
			t.Errorf("executor %d: got reason %q, want %q", n, got, want)
		}
	}
	s.runSpark(ref(4), driver, `printf 'Exception in task 0.0\nMemoryError\n' >&2`)
	if got := s.reported(ref(4), model.ExecutorExited); got.ReasonCode != model.ReasonTaskFailed || !strings.Contains(got.Reason, "pyspark.memory") {
		t.Errorf("got %+v, want a clean exit with the remedy for its failed task", got)
	}
	s.reported(ref(0), model.ExecutorRunning)
	local := filepath.Dir(filepath.Dir(r.awaitOutput(t, ref(0))))
	s.kill(ref(0), time.Minute)
	if got := s.reported(ref(0), model.ExecutorKilled); got.ExitCode != 0 {
		t.Errorf("got exit code %d, want 0: SIGTERM must reach only the JVM", got.ExitCode)
	}
	if _, err := os.Stat(local); err != nil || filepath.Dir(local) != disk {
		t.Fatalf("local directory %q (%v), want one in %s that outlives the executor", local, err, disk)
	}
	s.send(wire.WorkerDown{AppEnded: &wire.AppEndedNotice{Fence: s.fence, App: app1}})
	eventually(t, "the local directory is removed", func() bool { _, err := os.Stat(local); return err != nil })
}

func TestSparkExecutor_DecommissionSparesOnlyThoseThatHandleIt(t *testing.T) {
	testtier.Real(t)
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	r := newSparkRig(t, leader, config.WorkerSpark{Homes: []string{newSparkHome(t, "")}})
	s := leader.welcomed(3)
	s.runSpark(ref(0), driver, fmt.Sprintf("sleep 1000 & trap 'exit 0' %d; echo $SPARK_LOG_URL_STDOUT; wait", syscall.SIGPWR))
	s.runSpark(ref(1), driver, "echo ready; exec sleep 1000")
	r.awaitOutput(t, ref(1))
	link := r.awaitOutput(t, ref(0))
	if code, body := r.get(strings.TrimPrefix(link, "http://"+r.worker.HTTPAddr())); code != http.StatusOK || body != link+"\n" {
		t.Errorf("%s: got %d %q, want the executor's stdout", link, code, body)
	}
	for n, want := range []model.ExecutorState{model.ExecutorExited, model.ExecutorKilled} {
		s.reported(ref(n), model.ExecutorRunning) // a process can print before the worker knows its PID
		s.send(wire.WorkerDown{Kill: &wire.KillRequest{Fence: s.fence, Ref: ref(n), Decommission: true}})
		s.reported(ref(n), want)
	}
}

func TestShuffleService_IsSupervised(t *testing.T) {
	testtier.Real(t)
	leader, home, taken := newFakeLeader(t), newSparkHome(t, ""), testport.Listen(t)
	spark := config.WorkerSpark{Homes: []string{home}, ShuffleService: true, ShufflePort: taken.Addr().(*net.TCPAddr).Port}
	cfg := rigConfig(t, leader.addr)
	cfg.Spark = spark
	w, err := New(cfg, Deps{Logger: testLogger(t), SupervisorExe: self(t, "as-supervisor"), ExecutorExe: self(t, "as-executor")})
	if err == nil {
		err = w.Run(t.Context())
	}
	if err == nil || !strings.Contains(err.Error(), "--spark-shuffle-port") {
		t.Errorf("with the port in use: got %v, want a startup error", err)
	}

	spark.ShufflePort = 0 // another process could take a port that was just freed
	r := newSparkRig(t, leader, spark)
	started := func(n int) int {
		t.Helper()
		var pids []string
		eventually(t, "the service starts", func() bool {
			text, _ := os.ReadFile(filepath.Join(home, "pids"))
			pids = strings.Fields(string(text))
			return len(pids) >= n
		})
		pid, err := strconv.Atoi(pids[n-1])
		if err != nil || len(pids) > n {
			t.Fatalf("services %v were started, want %d", pids, n)
		}
		return pid
	}
	leader.welcomed(3)
	restart := func() {
		t.Helper()
		eventually(t, "the session is open", func() bool { st, _ := r.worker.agent.Status(t.Context()); return st.Ready })
		if _, err := r.control().Restart(t.Context(), admin.Handover{}); err != nil || !errors.Is(r.wait(), ErrRestart) {
			t.Fatalf("restart failed: %v", err)
		}
		r.start()
		leader.welcomed(3)
	}
	if err := syscall.Kill(started(1), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	second := started(2)
	restart()
	r.cfg.Spark.ShuffleService = false
	if !isRunning(second) {
		t.Error("the service did not survive a planned restart")
	}
	restart()
	waitExited(t, second)
	started(2)
}

func TestStandaloneSettings_ApplyToExecutors(t *testing.T) {
	testtier.Real(t)
	disk, leader := t.TempDir(), newFakeLeader(t)
	home := newSparkHome(t, `SPARK_WORKER_OPTS="-Dspark.local.dir=`+disk+` -Dspark.executor.logs.rolling.strategy=size
		-Dspark.executor.logs.rolling.maxSize=1024 -Dspark.executor.logs.rolling.maxRetainedFiles=1"`)
	r := newSparkRig(t, leader, config.WorkerSpark{Homes: []string{home}})
	s := leader.welcomed(3)
	s.runSpark(ref(0), testport.Listen(t).Addr().String(), "seq 2000; echo $SPARK_EXECUTOR_DIRS")
	s.reported(ref(0), model.ExecutorExited)
	if out, _ := r.log(ref(0), api.LogStdout, false); len(out) > 2200 || !strings.Contains(out, "2000\n"+disk+"/") {
		t.Errorf("got %d bytes of output, want two files of 1024 that end with a directory in %s:\n%s", len(out), disk, out)
	}
}

func TestStandaloneSettings_FlagsWinAndEachInstallationWarns(t *testing.T) {
	homes := []string{
		newSparkHome(t, "SPARK_WORKER_OPTS='-Dspark.shuffle.service.port=7000 -Dspark.worker.cleanup.appDataTtl=60'\nSPARK_WORKER_DIR=/work"),
		newSparkHome(t, "SPARK_WORKER_PORT=1"),
	}
	for flag, want := range map[int]int{config.DefaultShufflePort: 7000, 7001: 7001} {
		var log strings.Builder
		var p parts
		w := &Worker{
			cfg:  Config{WorkDir: "/work", Spark: config.WorkerSpark{Homes: homes, ShuffleService: true, ShufflePort: flag}},
			deps: Deps{Environ: []string{"PATH=" + os.Getenv("PATH")}},
			log:  hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Warn}),
		}
		if err := w.loadSpark(t.Context(), &p); err != nil || w.cfg.Spark.ShufflePort != want || p.keptAge != time.Minute {
			t.Errorf("got port %d and age %s (error %v), want %d and 1m", w.cfg.Spark.ShufflePort, p.keptAge, err, want)
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "SPARK_WORKER_PORT") {
			t.Errorf("got warnings %q, want one for SPARK_WORKER_PORT", got)
		}
	}
}

func TestSparkHome_WorkerRunsWhatItOffers(t *testing.T) {
	testtier.Real(t)
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	home, link := newSparkHome(t, ""), filepath.Join(t.TempDir(), "spark")
	if err := os.Symlink(home, link); err != nil {
		t.Fatal(err)
	}
	r := newSparkRig(t, leader, config.WorkerSpark{Homes: []string{link}})
	s := leader.welcomed(3)
	if err := errors.Join(os.Remove(link), os.Symlink(newSparkHome(t, ""), link)); err != nil {
		t.Fatal(err)
	}
	s.runSpark(ref(0), driver, "realpath $SPARK_HOME")
	if got := r.awaitOutput(t, ref(0)); got != home {
		t.Errorf("after the link was switched, an executor ran %s, want %s", got, home)
	}

	if err := os.Rename(home+"/jars/spark-core_2.13-4.0.5.jar", home+"/jars/spark-core_2.13-4.2.1.jar"); err != nil {
		t.Fatal(err)
	}
	s = leader.welcomed(3)
	maps.DeleteFunc(s.hello.Offer.Labels, func(name, _ string) bool { return model.IsCapability(name) }) // they depend on the host
	if got := s.hello.Offer.Labels; len(got) != len(r.cfg.Labels) {
		t.Errorf("after Spark was replaced in place, got labels %v, want %v", got, r.cfg.Labels)
	}
	s.runSpark(ref(1), driver, "true")
	if got := s.reported(ref(1), model.ExecutorLost).Reason; !strings.Contains(got, "no longer holds Spark 4.0.5") {
		t.Errorf("got reason %q", got)
	}
}

func TestSparkDriver_AdvertisesHostThatSparkAccepts(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark.Homes, r.cfg.Advertise = []string{newSparkHome(t, "")}, "spark_worker-" // invalid in DNS, so that nothing is queried
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	spec := model.JobSpec{
		Kind:        model.KindDriver,
		SparkSubmit: true,
		ProcessSpec: model.ProcessSpec{
			Command: model.Command{Argv: []string{"spark-submit", "grep spark.driver.host.*127.0.0.1 " + sparkconf.DriverFile}},
		},
	}
	o := s.launch(model.JobID("driver-20261130061500-0001").Ref(1))
	o.Spec = wire.LaunchSpec{ProcessSpec: spec.ProcessSpec, Kind: model.KindDriver, Spark: &model.SparkSpec{}}
	s.send(wire.WorkerDown{Launch: o})
	s.reported(o.Ref, model.ExecutorExited)
}

func TestShuffleService_OffersPortWithDefaultEncryption(t *testing.T) {
	for option, want := range map[string]string{
		"spark.shuffle.service.port=7000": "7000", "spark.network.crypto.authEngineVersion=2": "", "spark.network.crypto.enabled=false": "",
	} {
		homes := []string{newSparkHome(t, "SPARK_DAEMON_JAVA_OPTS=-D"+option)}
		w := &Worker{cfg: Config{Spark: config.WorkerSpark{Homes: homes, ShuffleService: true, ShufflePort: config.DefaultShufflePort}}, log: discardLogger()}
		var p parts
		err := w.loadSpark(t.Context(), &p)
		if got := w.labels(&p, nil)[model.SparkLabelShufflePort]; err != nil || got != want {
			t.Errorf("%s: got port %q (error %v), want %q", option, got, err, want)
		}
	}
}
