//go:build linux

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
)

// printedID runs a command that prints only an ID.
func (s *simCLI) printedID(line string) string {
	s.t.Helper()
	words := strings.Fields(line)
	var out strings.Builder
	streams := s.s
	streams.Out, streams.Err = &out, &strings.Builder{}
	if code := execute(s.t.Context(), append([]string{words[0], "--masters", s.addr}, words[1:]...), streams); code != 0 {
		s.t.Fatalf("hearth %s: exit code %d: %s", line, code, streams.Err)
	}
	return strings.TrimSpace(out.String())
}

// evictApps leaves only the history of ann's terminated applications.
func (x team) evictApps() {
	x.t.Helper()
	cluster, spec := x.master.Services.Cluster, testcluster.Sleepers("filler", 1)
	spec.Profile.Cores = 99
	asAnn := func(id string, i int) rpc.CallInfo {
		return rpc.CallInfo{RequestID: fmt.Sprint(id, i), Principal: "ann", Credential: model.CredentialCertificate}
	}
	for i := range model.MaxEndedApps {
		resp, err := cluster.SubmitJob(x.t.Context(), asAnn("submit-", i), spec)
		if err == nil {
			err = cluster.KillJob(x.t.Context(), asAnn("kill-", i), resp.Job, "")
		}
		if err != nil {
			x.t.Fatal(err)
		}
	}
}

// startSparkMaster starts one master that accepts Spark jobs, and returns its client.
func startSparkMaster(t *testing.T, c *testcluster.Cluster) *simCLI {
	c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) {
		cfg.Spark.RPC = masterd.SparkPort{Open: true, Number: config.DefaultSparkPort}
	}
	c.StartMasters(1)
	return newSimCLI(t, c, c.Settled(20*time.Second))
}

func TestSimRerun_PrintsTheSizeOfExecutors(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSparkMaster(t, c)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		const size = `hearth: executors get (up to )?\d+ cores?`
		s.match("settings set policy=fair", 0)
		s.match("kill --wait "+s.match("spark submit --detach --name etl file:/app.py", 0, size), 0)
		s.match("rerun --detach etl", 0, size)
		s.match("spark submit --name nightly --schedule @yearly file:/app.py", 0)
		s.match("schedule run --detach nightly", 0, size)
	})
}

func TestSimRerun_FollowsTheDefaultOfStockSpark(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSparkMaster(t, c)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		const stock, notice = "spark.executorEnv.HEARTH_STOCK_SPARK", "hearth: HEARTH_STOCK_SPARK is true"
		s.match("settings set policy=fair "+stock+"=true", 0)
		s.match("kill --wait "+s.match("spark submit --detach --name etl file:/app.py", 0, notice), 0)
		s.match("spark submit --detach -c "+stock+"=false file:/app.py", 0, "executors get")
		s.match("spark submit --name nightly --schedule @yearly file:/app.py", 0, notice)
		s.match("schedule run --detach nightly", 0, notice)
		s.match("settings set "+stock+"=false", 0)
		s.match("rerun --detach etl", 0, "executors get")
	})
}

func TestSimRerun_OnSecuredCluster(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		x.startSecretsWorker()
		ann, bob, olga := x.invite("add ann"), x.invite("add bob"), x.invite("add olga --role operator")
		gus := x.invite("add gus --group oncall")
		x.want("group grant oncall kill --user ann", 0)
		storeSecret := func(value string) {
			ann.s.In = strings.NewReader(value)
			ann.want("secret set db", 0)
		}
		storeSecret("first")
		large := filepath.Join(t.TempDir(), "model.bin")
		if err := os.WriteFile(large, make([]byte, model.MaxSpecBytes), 0o600); err != nil {
			t.Fatal(err)
		}

		etl := ann.printedID("submit --name etl --private-dir --env DAY=monday --env PASSWORD=hunter2 -- fail 7")
		withSecret := ann.printedID("submit --name load --private-dir --secret DB=db -- sleep 1")
		withFile := ann.printedID("submit --name train --detach --cores 99 --file " + large + " -- sleep 1")
		ann.want("rerun train", cmdutil.ExitFailed, "still active", withFile)
		ann.want("kill train", 0)
		ann.want("kill "+ann.printedID("rerun --detach train"), 0)
		ann.want("wait "+withSecret, 0)
		x.evictApps()

		if v := runJSON[api.JobView](ann, "job", "show", etl); !v.Evicted || !v.Rerunnable {
			t.Errorf("got %+v, want an evicted job that is rerunnable", v)
		}
		ann.want("job show "+etl, 0, "hearth rerun "+etl)
		ann.want("job show etl --submission", 0, "fail 7", "DAY=monday", "PASSWORD=*")
		if v := runJSON[api.SubmissionView](olga, "job", "show", withSecret, "--submission"); v.Secrets["DB"] != "db" {
			t.Errorf("got %+v, want the name of the secret", v)
		}
		gus.want("job show --submission "+etl, cmdutil.ExitRejected, "only the owner")
		bob.want("rerun "+etl, cmdutil.ExitRejected, "ask ann")
		gus.want("rerun "+etl, cmdutil.ExitRejected, "ask ann")
		olga.want("rerun --wait "+etl, 7)
		ann.want("rerun --wait etl", 7) // the name has two runs now
		if v := runJSON[api.JobView](olga, "rerun", etl); v.User != "ann" || string(v.ID) == etl {
			t.Errorf("got %+v, want a new job of ann", v)
		}
		x.want("operator audit -o wide", 0, "rerun "+etl)

		time.Sleep(teamUploadRetention + time.Minute)
		ann.want("rerun train", cmdutil.ExitFailed, `"model.bin"`, "submit the job again")

		old := ann.printedID("submit --deploy-mode cluster --name clicks --supervise --replace -- sleep 600")
		current := ann.printedID("submit --deploy-mode cluster --name clicks --supervise --replace -- sleep 601")
		ann.want("rerun "+old, 0, "stopping "+current)

		storeSecret("second")
		x.c.Net.Partition("w1", x.master.Host) // a process gets its secrets only until it has started
		ref := model.ExecutorRef{Job: model.JobID(ann.printedID("rerun load"))}
		placed, _ := x.master.View().Executor(ref)
		if got, err := x.master.Services.Access.ProcessSecrets(t.Context(), ref, placed.Secret); err != nil || got["db"] != "second" {
			t.Errorf("the rerun gets the secrets %v and the error %v, want the second value", got, err)
		}
	})
}

func TestSimRerun_WarnsIfTheScheduleHasChanged(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSparkMaster(t, c)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		script := filepath.Join(t.TempDir(), "etl.py")
		submit := func(code string) {
			if err := os.WriteFile(script, []byte(code), 0o600); err != nil {
				t.Fatal(err)
			}
			s.match("spark submit --name nightly --schedule @yearly --time-zone Europe/Berlin "+script, 0)
		}
		run := func(line string, patterns ...string) { s.match("kill --wait "+s.match(line, 0, patterns...), 0) }
		submit("v1")
		run("schedule run --detach nightly")
		time.Sleep(2 * time.Second)
		run("rerun --detach nightly", `keeps the due time \S+\n(hearth: executors .*\n)?driver-`)
		submit("v2")
		for range 2 { // the second repeats a job that is newer than the change
			run("rerun --detach nightly", "runs the old code", "hearth schedule run nightly",
				`schedule run nightly --user \S+ --for [\dT:-]+\+01:00.$`)
		}
	})
}

func TestSimDefaults_EachRunGetsTheCurrentOnes(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSparkMaster(t, c)
		run := func(line string, patterns ...string) {
			t.Helper()
			id := s.match(line, 0)
			s.match("job show --submission "+id, 0, append(patterns, "spark.mine=own", "spark.executorEnv.STAGE=prod")...)
			s.match("kill --wait "+id, 0)
		}
		s.match("settings set spark.catalog=old spark.mine=own spark.jars.packages=org:iceberg:1 spark.executorEnv.STAGE=test", 0)
		const job = " --packages org:pg:1 -c spark.mine=own --env STAGE=prod file:/app.py"
		run("spark submit --detach --name etl"+job, "spark.catalog=old", "packages=org:pg:1,org:iceberg:1\n")
		s.match("spark submit --name nightly --schedule @yearly"+job, 0)

		s.match("settings set spark.catalog=new spark.mine=other spark.jars.packages=org:iceberg:2 spark.driver.cores=2", 0)
		current := []string{"spark.catalog=new", "packages=org:pg:1,org:iceberg:2\n", `cores +2\n`}
		s.match("schedule show --submission nightly", 0, current...)
		run("schedule run --detach nightly", current...)
		run("rerun --detach etl", current...)
		run("spark submit --detach --packages= -c spark.mine=own -e STAGE=prod file:/app.py", "packages=\n")

		s.match("settings set spark.executorEnv.HEARTH_SECRETS=KEY=s3", 0)
		run("schedule run --detach nightly", "KEY=s3")
		run("spark submit --detach --secret=" + job)
	})
}
