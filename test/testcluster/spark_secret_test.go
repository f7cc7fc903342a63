//go:build linux

package testcluster_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

const sharedSecret = "shared"

func withSharedSecret(cfg *masterd.Config) { cfg.Spark.Secret = sharedSecret }

// sparkUser creates a token, and derives its Spark secret for masters withSharedSecret.
func sparkUser(t *testing.T, operator *client.Client, req api.CreateTokenRequest) (token model.Secret, secret string) {
	t.Helper()
	token, err := model.NewBearer(rand.Reader)
	if req.Hash = model.HashBearer(token); err == nil {
		err = operator.CreateToken(t.Context(), req)
	}
	if err != nil {
		t.Fatal(err)
	}
	return token, model.NewSparkSecret(sharedSecret, string(req.Hash.ID()), req.Hash[:]).Reveal()
}

func submitterToken(t *testing.T, operator *client.Client, name string) string {
	t.Helper()
	token, _ := sparkUser(t, operator, api.CreateTokenRequest{Name: name, Role: model.RoleSubmitter})
	return token.Reveal()
}

func submitterSecret(t *testing.T, operator *client.Client, name string) string {
	t.Helper()
	_, secret := sparkUser(t, operator, api.CreateTokenRequest{Name: name, Role: model.RoleSubmitter})
	return secret
}

// wantRefused checks that no master accepts a handshake with secret.
func wantRefused(t *testing.T, c *testcluster.Cluster, what, secret string) {
	t.Helper()
	for _, m := range c.Masters() {
		if nc, err := dialSpark(c.Net.Host("client"), m, secret); err == nil {
			nc.Close()
			t.Errorf("%s accepted %s", m.Host, what)
		} else if !strings.Contains(err.Error(), "hearth spark properties") {
			t.Errorf("%s: got error %v, want the fix in it", what, err)
		}
	}
}

func TestSimSparkSecret_EndsWithItsToken(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cfg := secureSparkMasters(t, c, true, withSharedSecret)
		operator := connect(t, cfg)
		defer operator.Close()
		if _, err := operator.SparkSecret(t.Context()); !errors.Is(err, model.ErrUnauthenticated) {
			t.Errorf("without a token: got error %v, want ErrUnauthenticated", err)
		}
		cfg.Token, _ = sparkUser(t, operator, api.CreateTokenRequest{Name: "ann", Role: model.RoleSubmitter})
		ann, id := connect(t, cfg), model.HashBearer(cfg.Token).ID()
		defer ann.Close()
		got, err := ann.SparkSecret(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Secret: got.Secret.Reveal()}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		if owner := c.View().VerifiedOwner(app); owner != "ann" {
			t.Errorf("the application belongs to %q, want ann", owner)
		}
		_, viewer := sparkUser(t, operator, api.CreateTokenRequest{Name: "vi", Role: model.RoleViewer})
		wantRefused(t, c, "a viewer's secret", viewer)
		wantRefused(t, c, "the shared secret", sharedSecret)
		wantRefused(t, c, "a secret from public parts", model.NewSparkSecret(sharedSecret, string(id), nil).Reveal())

		idle, err := dialSpark(c.Net.Host("client"), c.Master(0), got.Secret.Reveal())
		if err := errors.Join(err, operator.RevokeToken(t.Context(), id)); err != nil {
			t.Fatal(err)
		}
		defer idle.Close()
		revoked := time.Now()
		_ = idle.SetDeadline(revoked.Add(time.Minute))
		if _, err := frame.Read(idle, 1<<20); time.Since(revoked) > 2*time.Second {
			t.Errorf("an open connection outlived the token by %s: %v", time.Since(revoked), err)
		}
		d.await(time.Second, "ApplicationRemoved")
		if reason := awaitSparkEnd(c, app, model.JobFailed, 2*time.Second); !strings.Contains(reason, "revoked") {
			t.Errorf("got reason %q, want the revocation", reason)
		}
		if late := c.Master(0).Access.LaunchSparkSecret(model.ExecutorRef{Job: app}); late == "" || late == sharedSecret {
			t.Error("an executor that starts after the revocation would get the shared secret")
		}
		submitterSecret(t, operator, "ann")
		wantRefused(t, c, "a revoked secret", got.Secret.Reveal())
	})
}

func TestSimSparkSecret_ApplicationOutlivesExpiry(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withSharedSecret)
		_, secret := sparkUser(t, c.Client(), api.CreateTokenRequest{Name: "ann", Role: model.RoleSubmitter, LifetimeMs: 5000})
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Secret: secret, Dynamic: true}, leader)
		defer d.close()
		app := d.awaitApp(time.Second)
		time.Sleep(10 * time.Second)
		wantRefused(t, c, "an expired secret", secret)
		wantREST(t, c, leader.SparkRESTAddr(), "POST create", `{"action": "CreateSubmissionRequest", "mainClass": "App",
			"sparkProperties": {"spark.authenticate.secret": "`+secret+`"}}`, "has expired")

		c.KillMaster(leader)
		d.mu.Lock()
		for _, nc := range d.conns { // the other masters must authenticate again
			nc.Close()
		}
		d.mu.Unlock()
		d.await(20*time.Second, "MasterChanged")
		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}))
		c.Running(app, 1, 20*time.Second)
		if got := d.primary().Access.LaunchSparkSecret(model.ExecutorRef{Job: app}).Reveal(); got != secret {
			t.Errorf("executors get the secret %q, want %q", got, secret)
		}
	})
}

// Others repeat ann's registration, which has her driver's address, and then claim her application.
func TestSimSparkSecret_CopiedRegistrationGainsNothing(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		m := sparkCluster(t, c, withSharedSecret)
		job := sparktest.App{Name: "job", Dynamic: true, Secret: submitterSecret(t, c.Client(), "ann")}
		d := startSparkDriver(t, c, job, m)
		defer d.close()
		app := d.awaitApp(time.Second)
		job.Driver = d.addr
		for _, secret := range []string{submitterSecret(t, c.Client(), "bob"), sharedSecret} {
			nc, err := dialSpark(d.host, m, secret)
			if err != nil {
				t.Fatal(err)
			}
			for _, content := range [][]byte{
				sparktest.RegisterApplication(job), sparktest.MasterChangeAcknowledged(string(app)), sparktest.UnregisterApplication(string(app)),
			} {
				d.write(nc, frame.OneWay, message.EndpointMaster, content)
				time.Sleep(5 * time.Second)
			}
			nc.Close() // masters now dial ann's driver for the copy
		}
		time.Sleep(5 * time.Second)
		wantApps(t, c, 3)
		if a, _ := c.View().Job(app); a.State.Terminal() {
			t.Errorf("ann's application is %s: %s", a.State, a.Reason)
		}
		if got := d.matching("MasterChanged"); len(got) > 0 {
			t.Errorf("a master authenticated to ann's driver for another application: %v", got)
		}
	})
}
