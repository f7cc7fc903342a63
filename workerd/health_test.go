//go:build linux

package workerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func writeScript(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte("#!/bin/sh\n"+text), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func TestHealth_OfferFollowsCommandAndDiscovery(t *testing.T) {
	testtier.Real(t)
	leader, check, gpus := newFakeLeader(t), filepath.Join(t.TempDir(), "check"), filepath.Join(t.TempDir(), "gpus")
	const both = `echo '{"name": "gpu", "addresses": ["0", "1"]}'`
	writeScript(t, check, "echo /data is not mounted; exit 1")
	writeScript(t, gpus, both)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.HealthCommand, r.cfg.HealthInterval = "sh "+check, 20*time.Millisecond
	r.cfg.Resources, r.cfg.Discovery = nil, map[string]string{"gpu": gpus}
	r.start()
	t.Cleanup(r.stop)
	if got := leader.welcomed(3).hello.Offer.Fault; !strings.Contains(got, "/data is not mounted") {
		t.Fatalf("fault in the first offer: got %q, want the command's output", got)
	}
	for _, step := range []struct {
		path, script string
		gpus         int
		faulty       bool
	}{
		{check, "true", 2, false},
		{gpus, `echo '{"name": "gpu", "addresses": ["1"]}'`, 1, false},
		{gpus, "exit 9", 0, false},
		{gpus, both, 2, false},
		{check, "false", 2, true},
	} {
		writeScript(t, step.path, step.script)
		eventually(t, "the leader has the offer after "+step.script, func() bool {
			o := leader.welcomed(3).hello.Offer
			return len(o.Resources["gpu"]) == step.gpus && (o.Withdrawn == "") == (step.gpus == 2) && (o.Fault != "") == step.faulty
		})
	}
}

func TestHealth_AssignedAddressIsWithdrawnAtItsRelease(t *testing.T) {
	testtier.Real(t)
	leader, gpus := newFakeLeader(t), filepath.Join(t.TempDir(), "gpus")
	writeScript(t, gpus, `echo '{"name": "gpu", "addresses": ["0", "1"]}'`)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Resources, r.cfg.Discovery, r.cfg.HealthInterval = nil, map[string]string{"gpu": gpus}, 20*time.Millisecond
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	o := s.launch(ref(0), "/bin/sleep", "300")
	o.Resources = model.Resources{"gpu": {"1"}}
	s.send(wire.WorkerDown{Launch: o})
	s.reported(ref(0), model.ExecutorRunning)
	writeScript(t, gpus, "exit 9")
	s = leader.welcomed(3)
	if got := s.hello.Offer.Resources["gpu"]; len(got) != 1 || got[0] != "1" {
		t.Fatalf("got the GPUs %q, want only the assigned one", got)
	}
	s.kill(ref(0), 0)
	if got := leader.welcomed(3).hello.Offer.Resources; len(got) != 0 {
		t.Errorf("got %v after the release, want none", got)
	}
}

func TestHealth_CommandTimesOut(t *testing.T) {
	testtier.Real(t)
	w := &Worker{cfg: Config{HealthCommand: "sleep 60 & wait", HealthTimeout: 50 * time.Millisecond}}
	if got := w.healthCommand()(t.Context()); !strings.Contains(got, "timed out") {
		t.Errorf("got %q, want a timeout", got)
	}
}

func TestHealth_SparkNeedsJavaLocalDirsAndShuffleService(t *testing.T) {
	testtier.Real(t)
	leader, home := newFakeLeader(t), newSparkHome(t, "SPARK_LOCAL_DIRS=a,b/spark")
	a := newSparkRig(t, leader, config.WorkerSpark{Homes: []string{home}}).worker.agent
	leader.welcomed(3)
	for _, step := range []struct{ file, want string }{{"a", ""}, {"b", "SPARK_LOCAL_DIRS"}, {"bin/java", "java is no longer executable"}} {
		os.Remove(filepath.Join(home, step.file))
		os.WriteFile(filepath.Join(home, step.file), nil, 0o600)
		_, err := a.checkSpark(a.launcher.Spark.Installed[0], hang.NewGuard(time.Minute))
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("without %s: got %v, want %q", step.file, err, step.want)
		}
	}

	leader, home = newFakeLeader(t), newSparkHome(t, "")
	writeScript(t, filepath.Join(home, "bin/spark-class"), "exit 1")
	newSparkRig(t, leader, config.WorkerSpark{Homes: []string{home}, ShuffleService: true})
	eventually(t, "Spark is withdrawn", func() bool {
		o := leader.welcomed(3).hello.Offer
		return strings.Contains(o.Withdrawn, "shuffle service") && o.Labels[model.SparkLabelAny] == "" && o.Fault == ""
	})
}

func TestHealth_FullLocalDirIsLeftOutUntilItHasRoom(t *testing.T) {
	testtier.Real(t)
	full, other := t.TempDir(), t.TempDir()
	if err := unix.Mount("test", full, "tmpfs", 0, "size=1m"); err != nil {
		t.Skipf("mounting a tmpfs needs root: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(full, unix.MNT_DETACH) })
	filler := filepath.Join(full, "filler")
	if err := os.WriteFile(filler, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	r := newSparkRig(t, leader, config.WorkerSpark{Homes: []string{newSparkHome(t, "SPARK_LOCAL_DIRS="+full+","+other)}})
	for n, want := range []string{"Spark's local directory " + full + ": no space left on device", ""} {
		s := leader.welcomed(3)
		if o := s.hello.Offer; o.Withdrawn != want || o.Labels[model.SparkLabelAny] == "" {
			t.Fatalf("got the offer %+v, want Spark, and %q withdrawn", o, want)
		}
		s.runSpark(ref(n), driver, "echo $SPARK_EXECUTOR_DIRS; exec sleep 1000")
		if dirs := r.awaitOutput(t, ref(n)); strings.Contains(dirs, full) != (want == "") || !strings.Contains(dirs, other) {
			t.Errorf("executor %d got %s while the worker reported %q", n, dirs, want)
		}
		os.Remove(filler)
	}
}
