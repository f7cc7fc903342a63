package simtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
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

type notification struct{ ID, Event, Name, URL string }

// startReceiver serves a webhook, which responds once the test has taken the notification and called accept.
func startReceiver(t *testing.T, c *testcluster.Cluster) (url model.Secret, next func() notification, accept func()) {
	t.Helper()
	lis, err := c.Net.Host("chat").Listen(":80")
	if err != nil {
		t.Fatal(err)
	}
	got, accepted := make(chan notification, 100), make(chan struct{}, 100)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n notification
		json.NewDecoder(r.Body).Decode(&n)
		got <- n
		if n.Event == "test" {
			return
		}
		select {
		case <-accepted:
		case <-r.Context().Done():
		}
	})}
	go server.Serve(lis)
	t.Cleanup(func() { server.Close() })
	next = func() notification {
		t.Helper()
		select {
		case n := <-got:
			return n
		case <-time.After(time.Minute):
			t.Fatal("no notification within a minute")
			return notification{}
		}
	}
	return model.Secret("http://" + c.Addr("chat") + "/hooks/hunter2"), next, func() { accepted <- struct{}{} }
}

func failingJob(name string) model.JobSpec {
	spec := testcluster.Sleepers(name, 1)
	spec.Kind, spec.Completions, spec.Command.Argv, spec.Notify = model.KindBatch, 1, []string{"fail", "3"}, "oncall"
	return spec
}

func awaitWebhookAlarm(c *testcluster.Cluster, want bool) {
	c.Until(fmt.Sprint("every master has the alarm WEBHOOK: ", want), 3*time.Minute, func() error {
		for _, m := range c.Masters() {
			alarms := m.Monitor.Alarms.List()
			if slices.ContainsFunc(alarms, func(a api.AlarmView) bool { return a.Kind == api.AlarmWebhook }) != want {
				return fmt.Errorf("%s has %v", m.Host, alarms)
			}
		}
		return nil
	})
}

func TestSimWebhooks_FailoverRepeatsEventAndDeadReceiverRaisesAlarm(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader, cl := c.Settled(time.Minute), c.Client()
		c.StartWorkers(1)
		url, next, accept := startReceiver(t, c)
		if err := cl.SetWebhook(t.Context(), "oncall", url); err != nil {
			t.Fatal(err)
		}
		id := c.Submit(failingJob("first"))
		first := next()
		if first.Event != "failed" || !strings.HasPrefix(first.URL, "http://"+c.Addr(leader.Host)) || !strings.HasSuffix(first.URL, "/jobs/"+string(id)) {
			t.Errorf("got %+v, want the failure with a link to the job", first)
		}
		c.KillMaster(leader)
		if again := next(); again.ID != first.ID {
			t.Errorf("the next leader sent %+v, want the ID %s again", again, first.ID)
		}
		accept()
		accept() // the dead leader's request may still be waiting
		c.RestartMaster(leader)
		c.Settled(time.Minute)
		c.Until("the event is removed", time.Minute, func() error {
			for j := range c.View().NamedJobsWithEvents {
				return fmt.Errorf("got %v", j.Events)
			}
			return nil
		})

		c.Net.Isolate("chat")
		c.Submit(failingJob("second"))
		awaitWebhookAlarm(c, true)
		list, err := cl.Webhooks(t.Context())
		if err != nil || list.Webhooks[0].Pending != 1 || list.Webhooks[0].LastError != "no response within 10s" {
			t.Errorf("got %+v, %v; want one pending event and the timeout", list, err)
		}
		c.Net.Heal()
		accept()
		if got := next(); got.Name != "second" {
			t.Errorf("got %+v, want the second failure", got)
		}
		awaitWebhookAlarm(c, false)
		c.Agree()
	})
}

func TestSimWebhooks_URLIsKeptLikeSecret(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.Settled(time.Minute)
		url, _, _ := startReceiver(t, c)
		cl, keyFile := c.Client(), filepath.Join(t.TempDir(), "key")
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		wantWorking := func(encrypted bool) {
			t.Helper()
			check(cl.TestWebhook(t.Context(), "oncall"))
			check(c.Master(0).Monitor.CheckSecretKeys())
			list, err := cl.Webhooks(t.Context())
			check(err)
			stored, _ := c.View().Webhook("oncall")
			if list.Webhooks[0].Encrypted != encrypted || bytes.Contains(stored.Ciphertext, []byte("hunter2")) == encrypted {
				t.Errorf("got %+v and the stored value %q, want encrypted: %t", list, stored.Ciphertext, encrypted)
			}
		}
		check(cl.SetWebhook(t.Context(), "oncall", url))
		wantWorking(false)

		secretkeys.AddKey(keyFile)
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.SecretsKeyFile = keyFile }
		c.StopMaster(c.Master(0))
		c.RestartMaster(c.Master(0))
		leader := c.Settled(time.Minute)
		wantWorking(false)
		_, err := cl.RekeySecrets(t.Context())
		check(err)
		wantWorking(true)

		os.Remove(keyFile)
		secretkeys.AddKey(keyFile)
		if err := leader.Monitor.CheckSecretKeys(); err == nil || !strings.Contains(err.Error(), "hearth webhook set oncall") {
			t.Errorf("after losing the key: got %v, want the repair", err)
		}
		check(cl.SetWebhook(t.Context(), "oncall", url))
		wantWorking(true)

		if secrets, err := cl.Secrets(t.Context()); err != nil || len(secrets) > 0 {
			t.Errorf("got the secrets %v, %v; want none", secrets, err)
		}
		if err := cl.DeleteSecrets(t.Context(), api.DeleteSecretsRequest{User: model.WebhookOwner, Name: "oncall"}); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("delete it as a secret: got %v, want ErrInvalid", err)
		}
		list, err := leader.Services.Webhooks.Webhooks(t.Context()) // this caller has no role
		if err != nil || list.Webhooks[0].Host != "" {
			t.Errorf("got %+v, %v; want no host for a caller who is not an operator", list, err)
		}

		spec := failingJob("nightly")
		_, err = cl.SetSchedule(t.Context(), api.SetScheduleRequest{Submission: spec, Cron: "@daily"})
		check(err)
		if err := cl.DeleteWebhook(t.Context(), "oncall"); !errors.Is(err, model.ErrConflict) || !strings.Contains(err.Error(), "schedule nightly") {
			t.Errorf("delete the webhook of a schedule: got %v, want ErrConflict with its name", err)
		}
		check(cl.ChangeSchedule(t.Context(), api.ScheduleRef{Name: "nightly"}, model.ScheduleDelete))
		check(cl.DeleteWebhook(t.Context(), "oncall"))
		if err := cl.TestWebhook(t.Context(), "oncall"); !errors.Is(err, model.ErrNotFound) {
			t.Errorf("test after the deletion: got %v, want ErrNotFound", err)
		}
	})
}

func TestSimWebhooks_OwnerHearsThatScheduleCannotStart(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.Settled(20 * time.Second)
		c.StartWorkers(1)
		big := c.StartWorkerOn("big", workerd.Config{Cores: 4, MemoryMiB: 65536})
		c.AwaitWorkers(2, 10*time.Second)
		url, next, accept := startReceiver(t, c)
		if err := c.Client().SetWebhook(t.Context(), "oncall", url); err != nil {
			t.Fatal(err)
		}
		spec := failingJob("nightly")
		spec.Profile.MemoryMiB = 32768
		resp, err := c.Client().SetSchedule(t.Context(), api.SetScheduleRequest{Submission: spec, Cron: "@daily"})
		if err != nil || len(resp.Schedule.Problems) > 0 {
			t.Fatalf("got the problems %q and the error %v, want none", resp.Schedule.Problems, err)
		}
		time.Sleep(2 * time.Minute)
		c.StopWorker(big)
		time.Sleep(5*time.Minute + time.Second)
		if n := next(); n.Event != "blocked" || !strings.Contains(n.URL, "/schedules/") {
			t.Errorf("got %+v, want the event blocked with a link to the schedule", n)
		}
		accept()
	})
}
