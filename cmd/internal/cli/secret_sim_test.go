//go:build linux

package cli

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/secret"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func (x team) startSecretsWorker() {
	x.c.TuneWorker = func(host string, deps *workerd.Deps) {
		src := x.ca.Source(x.t, tlsconf.RoleWorker, host, x.c.Addr(host))
		deps.ServerTLS, deps.ClientTLS, deps.CABundle = src.Server(), src.Client(), src.Authorities
	}
	x.c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192, SharedSecrets: true})
	x.c.AwaitWorkers(1, 10*time.Second)
}

// setSecret runs `hearth secret set` with a value on its standard input.
func (s *simCLI) setSecret(args, value string, code int, texts ...string) {
	s.t.Helper()
	s.s.In = strings.NewReader(value)
	s.want("secret set "+args, code, texts...)
}

func TestSimGroupSecrets_MembershipCountsAtEachLaunch(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		x.startSecretsWorker()
		ann, bob := x.invite("add ann --group lake"), x.invite("add bob")
		ann.setSecret("--group lake db", "evil", cmdutil.ExitRejected, "only an operator")
		x.setSecret("--group= db", "shared", cmdutil.ExitUsage, "group")
		x.setSecret("--group lake,other db", "shared", cmdutil.ExitUsage, "one group")
		x.setSecret("--group lak db", "shared", cmdutil.ExitUsage, "there is no group lak")
		x.setSecret("--group lake db", "shared", 0, "set secret db of group lake")
		ann.want("secret delete --group lake db", cmdutil.ExitRejected, "only an operator")
		ann.match("secret list", 0, `^db group lake `)
		if v := runJSON[secret.SecretsView](bob, "secret", "list", "--group", "lake"); len(v.Secrets) > 0 {
			t.Errorf("bob sees %+v, want no secrets", v.Secrets)
		}
		x.want("group delete lake", cmdutil.ExitUsage, "still has secrets")

		const job = "submit --private-dir --secret DB=db "
		bob.match(job+"-- sleep 1", cmdutil.ExitUsage, "bob has no secret")
		ann.match(job+"--name once --wait -- sleep 1", 0)
		x.want("operator audit -o wide", 0, "use secret db of group lake")
		ann.match(job+"--name nightly --schedule @yearly -- sleep 1", 0)
		ann.want("schedule run --wait nightly", 0)

		array := ann.printedID(job + "--detach --cores 4 --completions 2 -- sleep 60") // one index at a time
		time.Sleep(30 * time.Second)
		x.want("group remove lake ann", 0)
		const lacks = "neither ann nor a group of theirs has the secret db"
		ann.want("wait "+array, cmdutil.ExitFailed, lacks)
		ann.want("rerun once", cmdutil.ExitUsage, lacks)
		ann.want("schedule run nightly", cmdutil.ExitUsage, lacks)
		if v := runJSON[api.ScheduleView](ann, "schedule", "show", "nightly"); !strings.Contains(strings.Join(v.Problems, ""), lacks) {
			t.Errorf("the schedule has the problems %q, want the secret", v.Problems)
		}

		x.want("group add lake ann", 0)
		x.c.Net.Partition("w1", x.master.Host) // a process gets its secrets only until it has started
		ref := model.ExecutorRef{Job: model.JobID(ann.printedID("rerun once"))}
		wantValue := func(want model.Secret) {
			t.Helper()
			placed, _ := x.master.View().Executor(ref)
			if got, err := x.master.Services.Access.ProcessSecrets(t.Context(), ref, placed.Secret); err != nil || got["db"] != want {
				t.Errorf("got %q and the error %v, want %q", got["db"].Reveal(), err, want.Reveal())
			}
		}
		wantValue("shared")
		ann.setSecret("db", "own", 0)
		wantValue("own")
		ann.match("secret delete db", 0, `\Adeleted secret db$`) // and no warning, because the group has one
		x.want("secret delete --group lake db", 0, "schedule nightly needs db")
	})
}

func TestSimDefaultSecrets_UserWhoLacksThemGetsAWarning(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		x.startSecretsWorker()
		ann, bob := x.invite("add ann --group lake"), x.invite("add bob")
		x.setSecret("--group lake db", "shared", 0)
		bob.setSecret("api", "own", 0)
		const job, warning = " --secret API=api file:/app.py", "warning: Spark runs without these secrets from the cluster's defaults: db;"
		bob.match("spark submit --name nightly --schedule @yearly"+job, 0)
		x.want("settings set spark.executorEnv.HEARTH_SECRETS=DB=db,spark.lake.password=db spark.lake.user=${env:DB}", 0)

		if v := runJSON[api.ScheduleView](bob, "schedule", "show", "nightly"); strings.Contains(strings.Join(v.Problems, ""), "secret") {
			t.Errorf("the schedule has the problems %q, want none about secrets", v.Problems)
		}
		bob.match("schedule run --detach nightly", 0, warning)
		bob.match("spark submit --name weekly --schedule @yearly"+job, 0, warning)
		bob.match("kill --wait "+bob.match("spark submit --detach --name etl"+job, 0, warning), 0)
		bob.match("rerun --detach etl", 0, warning)
		bob.match("spark connect start", 0, warning)
		ann.match("spark properties --out "+t.TempDir()+"/spark.conf", 0, "a driver on your own machine gets none of the secrets")
		bob.match("spark connect start --secret API=api", 0, warning)
		for _, line := range []string{"spark submit --detach%s file:/app.py", "spark connect start%s"} {
			for _, needs := range []string{" --secret DB=db", " -c spark.mine=${env:DB}", " -c spark.mine=${spark.lake.user}"} {
				bob.match(fmt.Sprintf(line, needs), cmdutil.ExitUsage, "own settings need DB, but neither bob nor a group")
			}
		}
		ann.match("spark submit --name nightly --schedule @yearly file:/app.py", 0)
		ann.match("spark submit --detach --secret DB=db file:/app.py", 0)
		x.match("secret delete --group lake db", 0, `\Adeleted secret db of group lake$`) // the schedules will still run
	})
}

func TestSimSettings_ReadPropertiesFile(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s, file := startSparkMaster(t, c), filepath.Join(t.TempDir(), "lake.conf")
		set := func(text, args string, code int, patterns ...string) {
			t.Helper()
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			s.match("settings set --properties-file "+file+args, code, patterns...)
		}
		s.match("settings set spark.kept=1 spark.removed=1", 0)
		set("# comment\nspark.list a,\\\n  b\nspark.over=file\nspark.removed\nuser_cores 7\n", " spark.over=argument", 0)
		set("spark.list c\nspark.lake.password hunter2", "", cmdutil.ExitUsage, "spark.lake.password.* seems to hold a password", "secret set --group")
		set("spark.list c\nsprak.typo 1", "", cmdutil.ExitUsage, "sprak.typo")
		set("# nothing", "", cmdutil.ExitUsage, "lake.conf: it has no settings")
		s.match("settings set --properties-file "+file+".missing", cmdutil.ExitUsage, "no such file")
		s.match("settings set", cmdutil.ExitUsage, "NAME=VALUE")
		got := runJSON[cluster.SettingsView](s, "settings", "get")
		want := map[string]string{"spark.kept": "1", "spark.list": "a,b", "spark.over": "argument"}
		if !maps.Equal(got.SparkDefaults, want) || got.UserCores != 7 {
			t.Errorf("got %v and %d cores, want %v and 7", got.SparkDefaults, got.UserCores, want)
		}
	})
}
