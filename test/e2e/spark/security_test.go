//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
)

// requireSparkSecret restarts the daemons that need it with SparkSecret. Masters also get masterFlags.
func requireSparkSecret(t *testing.T, c *e2e.Cluster, masterFlags ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(e2e.SparkSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--spark-secret-file", path}
	for _, m := range c.Masters {
		c.RestartWith(t, m, slices.Concat(flags, masterFlags)...)
	}
	if os.Getenv(e2e.SecureVariable) != "" {
		return // tokens are required
	}
	for _, w := range c.Workers {
		c.RestartWith(t, w, flags...)
	}
}

// wantSecureTakeover runs an application through one standby and kills that standby, so that another
// master has to authenticate to the driver.
func wantSecureTakeover(t *testing.T, d *e2e.SparkDriver, c *e2e.Cluster, conf e2e.SparkConf) {
	t.Helper()
	standby := c.Standbys(t)[0]
	d.StartContext(t, e2e.SparkURL(standby), conf)
	duringTakeover(t, d, func() { standby.Proc.Kill9(t) })
	d.Finish(t, c)
	e2e.NewReservation(t).Keep(t, standby)
	c.AwaitReady(t, c.LaunchOnSamePorts(t, standby))
}

func TestSparkSecurity_SASL(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
		requireSparkSecret(t, c)
		d := s.StartIdleDriver(t, e2e.SparkAuthenticated(nil))
		wantSecureTakeover(t, d, c, nil)

		// Spark retries for a minute, so do not wait for the snippet.
		offset := len(d.Log(t))
		d.Send(t, e2e.StartSnippet(e2e.SparkURL(c.Leader(t)), e2e.SparkConf{"spark.authenticate.secret": "wrong"}))
		d.AwaitLogAfter(t, offset, "Failed to connect to master")
		if v, err := c.Leader(t).View(); err != nil || len(v.Jobs) != 0 {
			t.Errorf("a wrong secret registered %+v (error %v)", v.Jobs, err)
		}
	})
}

func TestSparkSecurity_AES(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
		requireSparkSecret(t, c)
		d := s.StartIdleDriver(t, c.SparkConfOf(t, c.CreateToken(t, model.RoleSubmitter, "ann"), nil))
		wantSecureTakeover(t, d, c, nil)
		// Spark's documentation recommends these over the defaults.
		wantSecureTakeover(t, d, c, e2e.SparkConf{
			"spark.network.crypto.authEngineVersion": "2", "spark.network.crypto.cipher": "AES/GCM/NoPadding",
		})
	})
}

func TestSparkSecurity_TLS(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		if strings.HasPrefix(s.Version, "3.") {
			t.Skip("RPC over TLS needs Spark 4")
		}
		caDir := filepath.Join(t.TempDir(), "authority")
		if _, err := ca.Init(caDir, "spark", ca.DefaultCALifetime); err != nil {
			t.Fatal(err)
		}
		dir, _ := e2e.IssueFrom(t, caDir, tlsconf.RoleWorker, "spark", "127.0.0.1", "localhost")
		caFile, cert, key := config.TLS{Dir: dir}.Paths()
		c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
		requireSparkSecret(t, c, e2e.Key("spark.tls_cert_file", cert), e2e.Key("spark.tls_key_file", key), e2e.Key("spark.tls_ca_file", caFile))
		// With PEM files, Spark trusts the certificates of its own chain.
		d := s.StartIdleDriver(t, c.SparkConfOf(t, c.CreateToken(t, model.RoleSubmitter, "ann"), e2e.SparkConf{
			"spark.ssl.rpc.openSslEnabled": "true",
			"spark.ssl.rpc.certChain":      cert, "spark.ssl.rpc.privateKey": key,
		}))
		wantSecureTakeover(t, d, c, nil)
	})
}

func TestSparkSecurity_SecuredCluster(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		t.Setenv(e2e.SecureVariable, "1")
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		c.Masters[0].Spark = "" // restart it without the port and the secret that the demo gave it
		if m := c.RestartWith(t, c.Masters[0]); m.Spark != "" || m.SparkREST != "" {
			t.Fatalf("Spark RPC listens on %q and REST on %q, want both closed", m.Spark, m.SparkREST)
		}
		requireSparkSecret(t, c)
		if m := c.Masters[0]; m.Spark == "" || m.SparkREST != "" {
			t.Fatalf("with a secret, Spark RPC listens on %q and REST on %q, want only RPC", m.Spark, m.SparkREST)
		}

		alice, bob := c.CreateToken(t, model.RoleSubmitter, "alice"), c.CreateToken(t, model.RoleSubmitter, "bob")
		token := e2e.ReadToken(t, alice)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), c.SparkConfOf(t, alice, nil))
		if got := c.Describe(t, d.App).User; got != "alice" {
			t.Errorf("the application belongs to %q, want alice", got)
		}
		env := d.Eval(t, `sc.parallelize([0], 1).map(lambda _: str(os.environ)).first()`)
		pid := e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].PID
		if env += e2e.ReadText(t, fmt.Sprintf("/proc/%d/environ", pid)); strings.Contains(env, token.Reveal()) || strings.Contains(env, e2e.SparkSecret) {
			t.Error("the environment of the task or its executor contains the token or the masters' secret")
		}
		logs := c.Run(t, "logs", "--stderr", string(d.App)).WantCode(t, 0)
		if strings.Contains(e2e.ReadText(t, fmt.Sprintf("/proc/%d/cmdline", pid))+logs.Stdout+logs.Stderr+d.Log(t), "hearth-spark:") {
			t.Error("the executor's command line or a log contains the user's secret")
		}
		c.As(t, bob, "kill", string(d.App)).WantCode(t, e2e.RefusedCode)
		c.As(t, alice, "kill", string(d.App)).WantCode(t, 0)
		c.WantEnded(t, d.App, model.JobKilled)

		d = s.StartDriver(t, e2e.SparkURL(c.Masters...), c.SparkConfOf(t, alice, e2e.NoExecutors()))
		c.Run(t, "operator", "token", "revoke", string(model.HashBearer(token).ID())).WantCode(t, 0)
		d.AwaitLog(t, "Spark secret was revoked")
		c.WantEnded(t, d.App, model.JobFailed)

		shared := s.StartIdleDriver(t, e2e.SparkAuthenticated(nil))
		shared.Send(t, e2e.StartSnippet(e2e.SparkURL(c.Masters...), nil))
		shared.AwaitLog(t, "hearth spark properties")
		if v, err := c.Leader(t).View(); err != nil || len(v.Jobs) != 0 || v.EndedJobs != 2 {
			t.Errorf("a driver with the shared secret registered: %+v, %d ended (error %v)", v.Jobs, v.EndedJobs, err)
		}
	})
}
