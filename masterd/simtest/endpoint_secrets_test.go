package simtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func TestSimSecrets_WorkWaitsForAnyMasterWithTheKey(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		dir := t.TempDir()
		keyOf := func(m *testcluster.Master) string { return filepath.Join(dir, m.Host) }
		c.Tune = func(host string, cfg *masterd.Config, _ *masterd.Deps) { cfg.SecretsKeyFile = filepath.Join(dir, host) }
		c.StartMasters(3)
		leader, cl := c.Settled(time.Minute), c.Client()
		c.StartWorkers(1) // it does not separate users
		secretkeys.AddKey(keyOf(leader))
		if err := cl.SetSecret(t.Context(), "db", "hunter2"); err != nil {
			t.Fatal(err)
		}
		os.Rename(keyOf(leader), filepath.Join(dir, "right"))
		secretkeys.AddKey(keyOf(leader))
		if err := cl.SetSecret(t.Context(), "s3", "x"); !errors.Is(err, model.ErrRejected) {
			t.Errorf("set with the wrong key: got %v, want ErrRejected", err)
		}
		spec := testcluster.Sleepers("job", 1)
		spec.Kind, spec.Completions, spec.Secrets = model.KindBatch, 1, map[string]string{"DB": "db"}
		app := c.Submit(spec)
		time.Sleep(time.Minute)
		if n := c.View().CountExecutors(); n != 0 {
			t.Fatalf("%d executors are on a worker with a shared account", n)
		}
		for _, m := range c.Masters() {
			if alarms := m.Monitor.Alarms.List(); !slices.ContainsFunc(alarms, func(a api.AlarmView) bool { return a.Kind == api.AlarmSecretsKey }) {
				t.Errorf("%s has the alarms %v, want SECRETS_KEY", m.Host, alarms)
			}
		}

		w, ref := c.StartWorkerOn("w2", workerd.Config{Cores: 4, MemoryMiB: 4096, SharedSecrets: true}), model.ExecutorRef{Job: app}
		waiting := func() error {
			if e, ok := c.View().Executor(ref); !ok || e.State != model.ExecutorLaunching || !strings.Contains(e.Reason, "secrets.key_file") {
				return fmt.Errorf("got %+v", e)
			}
			return nil
		}
		c.Until("the launch waits for the key", time.Minute, waiting)
		c.HandOver(w, time.Minute)
		c.RestartWorker(w)
		c.KillMaster(c.Masters(leader)[1])
		for range 24 {
			time.Sleep(5 * time.Second)
			c.Until("a dead master does not hide the reason", time.Second, waiting)
		}
		c.Until("the launch outlasts a restart and its deadline", time.Second, waiting)
		wantDenied := func(credential model.Secret) {
			t.Helper()
			if _, err := leader.Services.Access.ProcessSecrets(t.Context(), ref, credential); !errors.Is(err, model.ErrUnauthenticated) {
				t.Errorf("got %v, want ErrUnauthenticated", err)
			}
		}
		wantDenied("guess")

		os.Rename(filepath.Join(dir, "right"), keyOf(c.Masters(leader)[0]))
		ref = c.Running(app, 1, time.Minute)[0]
		e, _ := c.View().Executor(ref)
		wantDenied(e.Secret)
		c.Agree()
	})
}

func TestSimSecrets_DifferentKeysRaiseAlarmBeforeFirstSecret(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		dir := t.TempDir()
		right := filepath.Join(dir, "right")
		secretkeys.AddKey(right)
		c.Tune = func(host string, cfg *masterd.Config, _ *masterd.Deps) {
			cfg.SecretsKeyFile = filepath.Join(dir, host)
			os.Link(right, cfg.SecretsKeyFile)
		}
		c.StartMasters(3)
		standby := filepath.Join(dir, c.Masters(c.Settled(time.Minute))[0].Host)
		wantAlarm := func(step string, want bool) {
			t.Helper()
			time.Sleep(30 * time.Second)
			for _, m := range c.Masters() {
				alarms := m.Monitor.Alarms.List()
				if slices.ContainsFunc(alarms, func(a api.AlarmView) bool { return a.Kind == api.AlarmSecretsKey }) != want {
					t.Errorf("%s: %s has the alarms %v, want SECRETS_KEY: %t", step, m.Host, alarms, want)
				}
			}
		}
		wantAlarm("same key", false)
		os.Remove(standby)
		wantAlarm("no key", true)
		secretkeys.AddKey(standby)
		wantAlarm("wrong key", true)
		os.Rename(right, standby)
		wantAlarm("repaired", false)
	})
}
