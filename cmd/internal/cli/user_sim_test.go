//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/user"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// team is a secured cluster without workers. Its own CLI has a master's certificate, and names a standby if there is one.
type team struct {
	*simCLI
	master *testcluster.Master
	ca     *testca.Authority
}

const teamUploadRetention = time.Minute

func runTeam(t *testing.T, masters int, test func(*testing.T, team), gossipKeys ...[]byte) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		test(t, startTeam(t, c, masters, func(_ *masterd.Config, deps *masterd.Deps) { deps.GossipKeys = gossipKeys }))
	})
}

func startTeam(t *testing.T, c *testcluster.Cluster, masters int, tune func(*masterd.Config, *masterd.Deps)) team {
	t.Helper()
	ca, key := testca.New(t), filepath.Join(t.TempDir(), "key")
	secretkeys.AddKey(key)
	c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
		src := ca.Source(t, tlsconf.RoleMaster, host, c.Addr(host))
		deps.ServerTLS, deps.ClientTLS, deps.Trust = src.Server(), src.Client(), src.Trust
		cfg.TokensRequired, cfg.HTTPCertOptional, cfg.SecretsKeyFile = true, true, key
		cfg.Uploads.Retention = teamUploadRetention
		cfg.Spark.Connect.Servers.IdleTimeout = time.Hour
		cfg.Spark.RPC.Open, cfg.Spark.Connect.Port.Open, cfg.Spark.Connect.Servers.Version = true, true, "4.1"
		tune(cfg, deps)
	}
	c.StartMasters(masters)
	leader := c.Settled(20 * time.Second)
	m := append(c.Masters(leader), leader)[0]
	x := team{newSimCLI(t, c, m), m, ca}
	x.s.Env = []string{config.EnvTLSDir + "=" + ca.Issue(t, tlsconf.RoleMaster, "admin", time.Hour)}
	return x
}

// invite runs `hearth user` and logs in with the file, in a new home. The login must print the texts.
func (s *simCLI) invite(line string, texts ...string) *simCLI {
	s.t.Helper()
	user, home := *s, s.t.TempDir()
	s.want("user "+line+" --out "+home+"/file", 0, "hearth login file")
	user.s.Env = []string{"HOME=" + home}
	user.want("login "+home+"/file", 0, texts...)
	return &user
}

// acquireEverything gives a user one of each thing that a removal covers.
func (x team) acquireEverything(name string) *simCLI {
	x.t.Helper()
	user := x.invite("add " + name + " --group staff")
	x.want("group grant staff read --user "+name, 0)
	x.want("queue set only-"+name+" --users "+name, 0)
	x.want("settings set user."+name+".max_cores=9", 0)
	user.s.In = strings.NewReader("hunter2")
	user.want("secret set db", 0)
	user.want("spark connect restart -c spark.a=1", 0)
	for _, command := range []string{"submit", "submit --service", "submit --deploy-mode cluster --supervise"} {
		user.want(command+" --detach -- true", 0)
	}
	time.Sleep(time.Second) // for the standby
	return user
}

var userListings = []string{"job list", "job list --state waiting", "operator token list", "secret list", "spark connect list"}

func (x team) wantNoTrace(name string) {
	x.t.Helper()
	time.Sleep(time.Second)
	for _, command := range slices.Concat(userListings, []string{"user list", "group list -o wide", "queue list -o wide", "settings get"}) {
		out := x.run(strings.Fields(command)...)
		if strings.Contains(strings.ReplaceAll(out, "only-"+name, ""), name) {
			x.t.Errorf("hearth %s still has %s:\n%s", command, name, out)
		}
	}
}

func TestSimLogin_KeepaliveHintNeedsSeveralMasters(t *testing.T) {
	for masters, want := range map[int]bool{1: false, 3: true} {
		t.Run(fmt.Sprint(masters), func(t *testing.T) {
			runTeam(t, masters, func(t *testing.T, x team) {
				ann := x.invite("add ann --connect "+x.master.SparkConnectAddr(), "Spark Connect: sc://")
				if out := ann.run("login", "--show"); strings.Contains(out, "turn on keepalive:\n"+api.KeepaliveGuide) != want {
					t.Errorf("got output:\n%s\nwant the hint: %t", out, want)
				}
			})
		})
	}
}

func TestSimUser_AddAndRenew(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		addr, file := x.master.SparkConnectAddr(), filepath.Join(t.TempDir(), "file")
		_, port, _ := net.SplitHostPort(addr)
		url := "sc://" + addr + "/;use_ssl=true"
		olga := x.invite("add olga --role operator --connect "+addr, "as olga (operator)")
		ann := olga.invite("add ann --group a,b --expires 10s", "as ann (submitter)", url, "hearth_spark.connect()")
		ann.want("login --show", 0, "as ann", url)
		for _, command := range []string{"user add eve", "user renew ann", "user remove olga", "user list"} {
			ann.want(command, cmdutil.ExitRejected, "hearth: rejected: this `hearth user ", "command requires the role operator; ann has")
		}
		olga.invite("add bob --connect unknown.example.org:"+port, "does not work from here", url)
		olga.invite("add carl --connect unknown.example.org:1", "off or unreachable")
		if out := olga.invite("add vic --role viewer").run("login", "--show"); strings.Contains(out, "sc://") {
			t.Errorf("a viewer got a notebook:\n%s", out)
		}

		olga.want("user add ann", cmdutil.ExitRejected, "hearth user renew ann")
		olga.want("user add root", cmdutil.ExitUsage, "system account")
		olga.want("user renew dora", cmdutil.ExitFailed, "hearth user add")
		olga.want("user add dora --expires 1ms --out "+file, cmdutil.ExitUsage, "lifetime")
		if _, err := os.Stat(file); err == nil {
			t.Error("a refused token has left its file")
		}
		olga.want("user renew vic --role submitter --out "+file, 0, "viewer token is still valid")
		olga.want("user renew vic", cmdutil.ExitUsage, "--role")
		olga.want("user add dora --out "+file, cmdutil.ExitUsage, "already exists")
		x.wantNoTrace("dora")

		time.Sleep(15 * time.Second)
		olga.want("user list", 0, "a,b", "expired")
		olga.invite("renew ann", "as ann (submitter)")
		if got := runJSON[user.UsersView](olga, "user", "list").Users[0]; len(got.Tokens) != 2 || !got.Tokens[0].Active {
			t.Errorf("got %+v, want Ann's new token before the expired one", got)
		}
	})
}

func TestSimUser_RemoveTakesEverythingOfOneUser(t *testing.T) {
	runTeam(t, 3, func(t *testing.T, x team) {
		bob, first := x.acquireEverything("bob"), x.acquireEverything("zoe")
		x.want("queue set both --users zoe,bob", 0)
		bobs := x.run("user", "remove", "bob", "--dry-run")
		x.want("user remove zoe --dry-run", 0, "revoke token-", "kill driver-", "kill app-", "secrets: db", "admits nobody", "properties")
		x.want("user remove zoe", cmdutil.ExitUsage, "revoke token-", "pass --yes")
		first.want("secret list", 0, "db")

		// The standby that the operator names has not heard of this job.
		leader := x.c.AwaitLeader(time.Second)
		direct := *x.simCLI
		direct.addr = leader.GRPCAddr()
		second := direct.invite("renew zoe")
		x.c.Net.SetLinkLatency(leader.Host, x.master.Host, 300*time.Millisecond)
		second.want("submit --detach --name latest -- true", 0)
		x.want("user remove zoe --yes", 0, "(latest)", "removed zoe")
		x.wantNoTrace("zoe")
		first.want("job list", cmdutil.ExitRejected)
		second.want("job list", cmdutil.ExitRejected)
		bob.want("submit --detach --queue only-zoe -- true", cmdutil.ExitRejected)
		want := strings.Replace(bobs, "queue both", "queue both, which then admits nobody", 1)
		if got := x.run("user", "remove", "bob", "--dry-run"); got != want {
			t.Errorf("Bob has changed: got\n%s\nwant\n%s", got, want)
		}
		x.want("user remove zeo --yes", cmdutil.ExitFailed, "nothing to remove")
		x.want("user remove zoe --yes", 0, "Python environments") // a name without tokens can still have files
		x.want("user add zoe", cmdutil.ExitRejected, "--reuse-name")
		x.want("operator token create --role viewer --user zoe", cmdutil.ExitRejected, "could read", "--reuse-name")
		x.want("operator token create --role submitter --user zoe", cmdutil.ExitRejected, "could read", "--reuse-name")
		x.want("operator token create --role submitter --user bob", 0) // he has run work too, but still is a user
		x.invite("add zoe --reuse-name")
		x.want("user remove zoe --yes", 0)
		x.want("operator token create --role submitter --user zoe --reuse-name", 0)
	})
}

func TestSimUser_InterruptedRemovalResumes(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		zoe := x.acquireEverything("zoe")
		x.c.Net.SetLinkLatency("operator", x.master.Host, 50*time.Millisecond)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		go func() {
			for ctx.Err() == nil && len(x.master.View().Settings().Groups[0].Members) > 0 {
				time.Sleep(10 * time.Millisecond)
			}
			interrupt()
		}()
		var out strings.Builder
		streams := x.s
		streams.Out, streams.Err = io.Discard, &out
		code := execute(ctx, []string{"user", "remove", "zoe", "--yes", "--masters", x.addr}, streams)
		if code == 0 || !strings.Contains(out.String(), "run hearth user remove --masters '"+x.addr+"' zoe again") {
			t.Errorf("got exit code %d, want a failure with the fix:\n%s", code, &out)
		}
		zoe.want("job list", cmdutil.ExitRejected)
		x.want("user add zoe", cmdutil.ExitRejected, "--reuse-name")
		x.want("user remove zoe --yes", 0)
		x.wantNoTrace("zoe")
	})
}

// The processes on a worker that is cut off keep running, but must get nothing from the masters.
func TestSimUser_RemoveWhileWorkerIsCutOff(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		x.c.TuneWorker = func(host string, deps *workerd.Deps) {
			src := x.ca.Source(t, tlsconf.RoleWorker, host, x.c.Addr(host))
			deps.ServerTLS, deps.ClientTLS, deps.CABundle = src.Server(), src.Client(), src.Authorities
		}
		worker := x.c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192, SharedSecrets: true})
		x.c.AwaitWorkers(1, 10*time.Second)
		store := func(user *simCLI) {
			user.s.In = strings.NewReader("hunter2")
			user.want("secret set db", 0)
		}
		thief := x.invite("add zoe")
		store(thief)
		x.c.Net.Partition("w1", x.master.Host)
		thief.want("submit --deploy-mode cluster --detach --secret DB=db -- sleep 600", 0)
		var attempt *model.Executor
		x.c.Until("the driver is placed", time.Second, func() error {
			x.master.View().WorkerExecutors(worker.ID(), func(e *model.Executor) bool { attempt = e; return false })
			if attempt == nil {
				return model.ErrNotFound
			}
			return nil
		})
		credentials := func() []error {
			_, _, certificate := x.master.Access.Driver(t.Context(), model.DriverRefName(attempt.Ref()))
			_, spark := x.master.Access.AwaitSparkSecret(t.Context(), attempt.Ref().String())
			_, secrets := x.master.Services.Access.ProcessSecrets(t.Context(), attempt.Ref(), attempt.Secret)
			return []error{certificate, spark, secrets}
		}
		if err := errors.Join(credentials()...); err != nil {
			t.Fatal(err)
		}

		x.want("user remove zoe --yes --timeout 100ms", cmdutil.ExitTimeout, "may still run", string(worker.ID()))
		store(x.invite("add zoe --reuse-name"))
		if errs := credentials(); slices.Contains(errs, nil) {
			t.Errorf("the driver's certificate, Spark secret and secrets: got %v, want three errors", errs)
		}
		x.want("user remove zoe --yes", 0, "waiting for "+string(worker.ID()), "removed zoe, except on "+string(worker.ID()))
		x.c.Net.Heal()
		x.c.Until("the worker confirms the removal", time.Minute, func() error {
			if left, _ := x.master.Services.Access.UnpurgedWorkers(t.Context(), "zoe"); len(left) > 0 {
				return model.ErrUnavailable
			}
			return nil
		})
	})
}

// Without its limits, work that is about to be killed could take the cluster and preempt others.
func TestSimUser_LimitsOutlastWork(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		x.acquireEverything("zoe")
		plan := x.run("user", "remove", "zoe", "--dry-run")
		if strings.Index(plan, "delete their limits") < strings.LastIndex(plan, "kill ") {
			t.Errorf("want the limits deleted after the last kill:\n%s", plan)
		}
	})
}

func TestSimUser_RemoveKeepsAnOperator(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		olga := x.invite("add olga --role operator")
		olga.want("user remove olga --yes", cmdutil.ExitRejected, "you are olga")
		olga.want("user remove first-operator --yes", 0)
		x.want("user remove olga --yes", cmdutil.ExitRejected, "last operator")
		olga.invite("add otto --role operator").want("user remove olga --yes", 0, "for otto (operator), which stays valid")

		// A certificate, like an evicted token, can leave properties without a token to revoke.
		x.want("spark connect restart -c spark.a=1", 0)
		x.want("user remove admin --yes", 0, "properties")
		if out := x.run("spark", "connect", "list") + x.run("user", "list"); strings.Contains(out, "admin") {
			t.Errorf("admin is still listed:\n%s", out)
		}
	})
}

func TestSimUser_FlagSelectsOneUser(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		zoe, bob := x.acquireEverything("zoe"), x.acquireEverything("bob")
		for _, command := range slices.Concat(userListings, []string{"operator audit -o wide"}) {
			if out := x.run(strings.Fields(command + " --user zoe")...); !strings.Contains(out, "zoe") || strings.Contains(out, "bob") {
				t.Errorf("hearth %s: want only zoe in:\n%s", command, out)
			}
			x.want(command+" --user=", cmdutil.ExitUsage, "must not be empty")
		}
		bob.want("kill --user zoe --yes", cmdutil.ExitRejected, "belongs to zoe")
		zoe.want("kill --user zoe", cmdutil.ExitUsage, "app-", "pass --yes")
		zoe.want("kill --user zoe --yes", 0, "killed driver-")
		zoe.want("kill --user zoe", 0, "no active jobs")
		if got := strings.Count(x.run("job", "list"), " bob "); got != 4 {
			t.Errorf("Bob has %d jobs, want 4", got)
		}
	})
}

func TestSimUser_RefusedRoleNamesTheCommand(t *testing.T) {
	runTeam(t, 3, func(_ *testing.T, x team) {
		vera := x.invite("add vera --role viewer")
		vera.match("submit -- true", cmdutil.ExitRejected, "this `hearth submit` command requires the role submitter")
	})
}

func TestSimUser_UnknownSecretIsNotTakenForItsVariable(t *testing.T) {
	runTeam(t, 3, func(_ *testing.T, x team) {
		x.invite("add ann").match("submit --secret HASH_KEY=typo -- true", cmdutil.ExitUsage,
			"the name that you gave for HASH_KEY", "hearth secret list")
	})
}
