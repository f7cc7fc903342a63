//go:build linux

package testcluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
)

func openSparkPorts(_ string, cfg *masterd.Config, _ *masterd.Deps) {
	cfg.Spark.RPC = masterd.SparkPort{Open: true, Number: config.DefaultSparkPort}
	cfg.Spark.REST = masterd.SparkPort{Open: true, Number: config.DefaultSparkRESTPort}
}

// secureSparkMasters starts three masters with TLS and returns the configuration of a client with a
// master's certificate.
func secureSparkMasters(t *testing.T, c *testcluster.Cluster, tokensRequired bool, change ...func(*masterd.Config)) client.Config {
	t.Helper()
	ca := testca.New(t)
	c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
		openSparkPorts(host, cfg, deps)
		cfg.Spark.REST.Open = false // the default with TLS
		for _, f := range change {
			f(cfg)
		}
		src := ca.Source(t, tlsconf.RoleMaster, host, c.Addr(host))
		deps.ServerTLS, deps.ClientTLS, cfg.TokensRequired = src.Server(), src.Client(), tokensRequired
	}
	c.StartMasters(3)
	return client.Config{
		Masters: []string{c.Settled(20 * time.Second).GRPCAddr()}, Dialer: c.Net.Host("client").Dial,
		TLS: ca.Source(t, tlsconf.RoleMaster, "admin").Client(),
	}
}

// connect returns a client, which the caller must close.
func connect(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	cl, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

// auditOf returns "ACTION OUTCOME PRINCIPAL CREDENTIAL FROM" for each audit line whose action is listed.
func auditOf(t *testing.T, operator *client.Client, actions ...string) (lines []string) {
	t.Helper()
	time.Sleep(15 * time.Second) // denials are written in batches
	audit, err := operator.Audit(t.Context(), api.AuditRequest{Limit: api.MaxAuditResponse})
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range audit.Lines {
		if slices.Contains(actions, l.Action) {
			lines = append(lines, strings.Join([]string{l.Action, l.Outcome, l.Principal, l.Credential, l.From}, " "))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// Simulated hosts have their own addresses, as hosts with --allow-insecure do.
func TestSimSpark_OwnSecretsWorkWithoutTLS(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withSharedSecret)
		secret := submitterSecret(t, c.Client(), "ann")
		wantREST(t, c, c.Masters(leader)[0].SparkRESTAddr(), "POST create", fmt.Sprintf(`{"action": "CreateSubmissionRequest",
			"mainClass": "App", "sparkProperties": {"spark.driver.memory": "64m", "spark.authenticate.secret": %q}}`, secret), `"success" : true`)

		// Each attempt has a secret of its own, even if the cluster has a shared one.
		var attempt *model.Executor
		c.Until("the driver is placed", 5*time.Second, func() error {
			c.View().ActiveDrivers(func(d *model.Job) bool {
				attempt, _ = c.View().Attempt(d)
				return false
			})
			if attempt == nil {
				return model.ErrNotFound
			}
			return nil
		})
		own := leader.Access.LaunchSparkSecret(attempt.Ref()).Reveal()
		d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 1, Secret: own}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		if a, _ := c.View().Job(app); a.Spec.User != "ann" {
			t.Errorf("the application belongs to %q, want ann", a.Spec.User)
		}
		wantApps(t, c, 1)
		if got := leader.Access.LaunchSparkSecret(model.ExecutorRef{Job: app}).Reveal(); got != own || own == secret {
			t.Errorf("executors get %q and the driver %q, want the same and not the user's", got, own)
		}
		if got := submitWithSecret(t, c, leader, own, 1); got != "<nil>" {
			t.Errorf("a driver's secret submitted %s", got)
		}
		if err := c.Client().KillJob(t.Context(), attempt.Job, ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		wantRefused(t, c, "an ended driver's secret", own)
	})
}

func TestSimSpark_RestrictedQueueRefusesOtherUsers(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		m := sparkCluster(t, c, withSharedSecret)
		set(t, c, map[string]string{"queue.default.users": "alice"})
		secret := submitterSecret(t, c.Client(), "bob")
		const want = "may not submit to queue default"
		// The token's name counts, not the one that Spark reports.
		wantREST(t, c, m.SparkRESTAddr(), "POST create", fmt.Sprintf(`{"action": "CreateSubmissionRequest", "mainClass": "App",
			"environmentVariables": {"SPARK_USER": "alice"}, "sparkProperties": {"spark.authenticate.secret": %q}}`, secret), want)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Secret: secret}, m)
		defer d.close()
		if got := fmt.Sprint(d.await(time.Second, "ApplicationRemoved").Fields["message"]); !strings.Contains(got, want) {
			t.Errorf("got message %q, want %q in it", got, want)
		}
		wantApps(t, c, 0)
	})
}

// Behind NAT, a host may be unable to reach its own advertised address.
func TestSimSpark_GatewayReachesOwnMasterBehindNAT(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
			openSparkPorts(host, cfg, deps)
			cfg.Advertise = c.Addr("router")
		}
		c.StartMasters(1)
		c.Settled(20 * time.Second)
		wantREST(t, c, fmt.Sprint(c.Addr("m1"), ":", config.DefaultSparkRESTPort), "POST create",
			`{"action": "CreateSubmissionRequest", "mainClass": "App"}`, `"success" : true`)
	})
}

func TestSimSpark_IdentityIsTheSameThroughEveryMaster(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		operator := connect(t, secureSparkMasters(t, c, false))
		defer operator.Close()
		rejected := startSparkDriver(t, c, sparktest.App{Name: "job", Env: map[string]string{"HEARTH_QUEUE": "none"}}, c.Masters()...)
		defer rejected.close()
		rejected.await(time.Second, "ApplicationRemoved")
		rejected.close()

		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		time.Sleep(time.Second)
		wantApps(t, c, 1)
		a, _ := c.View().Job(app)
		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}))
		submitOverRPC(t, c, c.Master(0), 1)

		driver := c.Addr("driver")
		want := []string{
			"submit job ok " + a.Spec.User + "  " + driver,
			"submit job refused " + a.Spec.User + "  " + driver,
			"submit job ok spark-client  " + c.Addr("client"),
		}
		slices.Sort(want)
		if got := auditOf(t, operator, "submit job", "set targets"); !slices.Equal(got, want) {
			t.Errorf("got audit lines %q, want %q", got, want)
		}
	})
}

// Tokens are optional here, so any certificate would make its holder an operator.
func TestSimSpark_ClientWithoutTokenIsNoOperator(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		cfg := secureSparkMasters(t, c, false)
		cfg.Gateway, cfg.Principal = true, "ann"
		gateway := connect(t, cfg)
		defer gateway.Close()
		// Spark's own requests cannot describe a driver that fails without a worker.
		spec := model.JobSpec{
			Name: "job", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 1},
			User:        "ann",
			ProcessSpec: model.ProcessSpec{MaxRuntimeMs: 1000, Command: model.Command{Argv: []string{"true"}}},
		}
		resp, err := gateway.SubmitJob(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		public, whole := string(resp.Job), model.SubmissionID(resp.Job, resp.Key).Reveal()
		if got := askOverRPC(t, c, c.Master(0), sparktest.RequestKillDriver(public)); got["success"] != false {
			t.Errorf("kill without a token or key: got %v, want a rejection", got)
		}
		time.Sleep(5 * time.Second)
		for id, want := range map[string]string{public: api.Hidden, whole: "the job ran longer than its --max-runtime of 1s"} {
			if got := askOverRPC(t, c, c.Master(0), sparktest.RequestDriverStatus(id)); got["state"] != "FAILED" || got["exception"] != want {
				t.Errorf("status of %s: got %v, want FAILED with %q", id, got, want)
			}
		}
	})
}

func TestSimSpark_SubmissionsNeedToken(t *testing.T) {
	for _, tokensRequired := range []bool{true, false} {
		testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
			secureSparkMasters(t, c, tokensRequired, func(cfg *masterd.Config) { cfg.Spark.REST.Open = true })
			// REST does not check Spark's secret, so with TLS it always needs a token.
			m := c.Master(0)
			for _, addr := range []string{m.SparkRESTAddr(), m.SparkAddr()} {
				wantREST(t, c, addr, "POST create", `{"action": "CreateSubmissionRequest", "mainClass": "App"}`, "requires an access token")
			}
			if !tokensRequired {
				return
			}
			nc, err := dialSpark(c.Net.Host("client"), m, "")
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			_ = frame.Write(nc, frame.Frame{Type: frame.Request, Body: []byte{0}}) // Read fails too
			if f, err := frame.Read(nc, 1<<20); !strings.Contains(string(f.Body), "requires authentication") {
				t.Errorf("RPC without a secret: got %q (error %v), want a refusal", f.Body, err)
			}
			wantApps(t, c, 0)
		})
	}
}

func TestSimSpark_SubmissionIDAuthorizesStatusAndKill(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		cfg := secureSparkMasters(t, c, true, withSharedSecret)
		operator := connect(t, cfg)
		defer operator.Close()
		ann, bob := submitterSecret(t, operator, "ann"), submitterSecret(t, operator, "bob")
		id, other := submitWithSecret(t, c, c.Master(0), ann, 1), submitWithSecret(t, c, c.Master(0), ann, 2)
		if !regexp.MustCompile(`^driver-\d{14}-\d{4}-\d{39}$`).MatchString(id) {
			t.Fatalf("got submission ID %s, want a driver ID and 39 digits", id)
		}
		for _, m := range c.Masters() {
			if got := submitWithSecret(t, c, m, ann, 1); got != id {
				t.Errorf("%s returned %s for the same request, want %s", m.Host, got, id)
			}
		}
		driver, key, _ := model.ParseSubmissionID(model.Secret(id))
		forged := model.SubmissionID(model.JobID(model.WithoutSubmissionKeys(other)), key).Reveal()

		leader := c.Settled(time.Second)
		operator.AddMasters([]string{c.Masters(leader)[0].GRPCAddr()})
		c.KillMaster(leader)
		for _, m := range c.Masters() {
			wantREST(t, c, m.SparkAddr(), "GET status/"+id, "", `"driverState" : "SUBMITTED"`)
			for _, action := range []string{"GET status/", "POST kill/"} {
				wantREST(t, c, m.SparkAddr(), action+string(driver), "", "requires an access token")
				wantREST(t, c, m.SparkAddr(), action+forged, "", `"success" : false`)
				wantREST(t, c, m.SparkAddr(), action+id[:len(id)-1], "", `"success" : false`)
			}
		}
		// The ID is not a credential for anything else.
		wantRefused(t, c, "a submission ID", id)
		cfg.Masters, cfg.Gateway, cfg.Token = []string{c.Masters()[0].GRPCAddr()}, true, model.Secret(id)
		holder := connect(t, cfg)
		defer holder.Close()
		if _, err := holder.Status(t.Context()); !errors.Is(err, model.ErrRejected) {
			t.Errorf("a submission ID as a token: got error %v, want ErrRejected", err)
		}
		near, far := c.Masters()[0], c.Masters()[1]
		if got := askWithSecret(t, c, near, bob, sparktest.RequestDriverStatus(other)); got["state"] != "SUBMITTED" {
			t.Errorf("status over RPC: got %v, want SUBMITTED", got)
		}
		if got := askWithSecret(t, c, far, bob, sparktest.RequestKillDriver(other)); got["success"] != true {
			t.Errorf("kill over RPC: got %v, want success", got)
		}
		wantREST(t, c, near.SparkAddr(), "POST kill/"+id, "", `"success" : true`)
		wantREST(t, c, far.SparkAddr(), "GET status/"+id, "", `"driverState" : "KILLED"`)

		want := []string{"kill job ok spark-client submission-id ", "kill job refused spark-client submission-id "}
		got := auditOf(t, operator, "kill job")
		if client := c.Addr("client"); !slices.Equal(got, []string{want[0] + client, want[1] + client}) {
			t.Errorf("got audit lines %q, want %q from %s", got, want, client)
		}
		wantKeyHidden(t, c, operator, id, key)
	})
}

// wantKeyHidden checks that Hearth's own API accepts a submission ID, and that no view has its key.
func wantKeyHidden(t *testing.T, c *testcluster.Cluster, operator *client.Client, id string, key model.Secret) {
	t.Helper()
	view, err := operator.Job(t.Context(), api.JobRequest{ID: id, RecordOnly: true})
	if err != nil || view.State != model.JobKilled {
		t.Errorf("got driver %+v (error %v), want it KILLED", view, err)
	}
	if err := operator.KillJob(t.Context(), model.JobID(id), ""); err != nil {
		t.Errorf("kill by the submission ID: %v", err)
	}
	if err := operator.KillExecutors(t.Context(), api.KillExecutorsRequest{App: model.JobID(id)}); err == nil { // an audited denial
		t.Error("killed the executors of a submission ID")
	}
	time.Sleep(15 * time.Second)
	list, listErr := operator.Jobs(t.Context(), api.JobsRequest{All: true})
	audit, auditErr := operator.Audit(t.Context(), api.AuditRequest{Limit: api.MaxAuditResponse})
	data, jsonErr := json.Marshal([]any{view, list, audit})
	if err := errors.Join(listErr, auditErr, jsonErr); err != nil {
		t.Fatal(err)
	}
	if text := string(data); strings.Contains(text, key.Reveal()[:38]) {
		t.Errorf("the key %s is in: %s", key.Reveal(), text)
	}
	if job, ok := c.View().HistoryRecord(view.ID); !ok || job.AsJob().Key != key {
		t.Error("the history does not keep the key")
	}
}
