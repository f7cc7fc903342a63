//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// guide follows a page of the manual on three hosts that require tokens.
type guide struct {
	*rig
	page    string
	user    string // has an account on every host
	profile string // shell commands that precede each of the user's scripts
}

func newGuide(t *testing.T, page, user string, installs ...e2e.SparkInstall) *guide {
	t.Helper()
	r := newRig(t, rigOptions{security: requiredTokens, installs: installs})
	for _, h := range append(r.others(nil), r.client) {
		h.shell(t, "root", "useradd -m -U -u 23456 "+user)
	}
	r.client.shell(t, "root", fmt.Sprintf("install -m 644 ~%s/tls/ca.pem ~%s", rigOperator, user))
	for _, s := range installs {
		r.client.shell(t, "root", "ln -sT "+rigSparkHome(s)+" /opt/spark")
	}
	return &guide{rig: r, page: e2e.RepoPath(page), user: user}
}

// activate puts a Python environment on the user's PATH. The hosts reach no package index, so pip only
// checks that the environment has the packages.
func (g *guide) activate(env string) {
	g.profile += fmt.Sprintf(`PATH=%s/bin:$PATH
pip() { for package in "${@:2}"; do grep -E "^$package(==|$)" %[1]s/installed.txt; done; }
`, env)
}

// block returns the first code block of a language in a section, with the rig's directory for /shared.
func (g *guide) block(t *testing.T, heading, language string) string {
	t.Helper()
	return strings.ReplaceAll(e2e.DocBlocks(t, g.page, "## "+heading, language)[0], "/shared/", g.shared+"/")
}

// run starts a script as the user.
func (g *guide) run(t *testing.T, script string) *e2e.LoggedProcess {
	t.Helper()
	return e2e.StartLogged(t, script, nil, append(g.client.as(g.user), "bash", "-euc", g.profile+script)...)
}

func (g *guide) asOperator(t *testing.T, script string) {
	t.Helper()
	e2e.StartIn(t, "", append(g.login(rigOperator), "bash", "-euc", script)...).Wait(t).WantCode(t, 0)
}

// issueToken runs a script of the operator that writes USER.token, and gives that file to the user.
func (g *guide) issueToken(t *testing.T, script string) {
	t.Helper()
	g.asOperator(t, script)
	g.client.shell(t, "root", fmt.Sprintf("install -m 600 -o %s ~%s/%[1]s.token ~%[1]s", g.user, rigOperator))
}

// storeLogin does what pages mean by "log in".
func (g *guide) storeLogin(t *testing.T) {
	t.Helper()
	g.issueToken(t, fmt.Sprintf("hearth operator token create --role submitter --user %s --out %[1]s.token", g.user))
	g.run(t, "hearth login --tls-ca-file ca.pem --token-file *.token --masters "+addrs(g.hosts, "7070")).Succeed(t)
}

// wantDriver waits until a driver has a state, and checks its owner.
func (g *guide) wantDriver(t *testing.T, id string, want model.JobState) (v api.JobView) {
	t.Helper()
	g.await(t, fmt.Sprintf("%s is %s", id, want), func() string {
		if v = g.driver(t, id); v.State != want || v.User != g.user {
			return fmt.Sprintf("it is %s (%s) and belongs to %s", v.State, v.Reason, v.User)
		}
		return ""
	})
	return v
}

func signalProcess(t *testing.T, pid int, signal syscall.Signal) {
	t.Helper()
	if pid <= 0 {
		t.Fatalf("got PID %d, want that of a process", pid)
	}
	if err := syscall.Kill(pid, signal); err != nil {
		t.Fatal(err)
	}
}

func TestSparkTools_Airflow(t *testing.T) {
	const polling, following = `Polling driver (driver-[\d-]+)`, `hearth: submitted (driver-[\d-]+)`
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		g := newGuide(t, "docs/users/integrations/airflow.md", "airflow", s)
		g.activate(e2e.PythonEnv(t, "airflow"))
		g.issueToken(t, g.block(t, "Give Airflow a token", "sh"))
		g.page = e2e.RepoPath("examples/airflow-spark-submit/README.md")
		g.profile += "export AIRFLOW__CORE__LOAD_EXAMPLES=false PYTHONUNBUFFERED=1\n" + g.block(t, "Set up SparkSubmitOperator", "sh")
		migrate, runDAG, _ := strings.Cut(g.block(t, "Try it", "sh"), "\n")
		g.run(t, fmt.Sprintf("%s\nmkdir -p airflow/dags %s/data; cp %s %[2]s/sum.jar", migrate, g.shared, g.share(t, sumJar(t, s)))).Succeed(t)
		g.client.write(t, "/home/airflow/airflow/dags/nightly.py", g.block(t, "Write a DAG", "python"))
		report := filepath.Join(g.shared, "report.py")

		// Airflow stops a task with SIGTERM.
		t.Run("cancel", func(t *testing.T) {
			g.client.write(t, report, "import signal; signal.pause()")
			for name, submitted := range map[string]string{"total": polling, "report": following} {
				task := g.run(t, "exec airflow tasks test nightly "+name+" 2025-05-01")
				id := task.AwaitLog(t, submitted)[1]
				g.wantDriver(t, id, model.JobRunning)
				signalProcess(t, task.Cmd.Process.Pid, syscall.SIGTERM)
				g.wantDriver(t, id, model.JobKilled)
				task.Kill()
			}
		})
		t.Run("failure", func(t *testing.T) {
			g.client.write(t, report, "raise SystemExit(7)")
			g.run(t, "airflow tasks test nightly report 2025-05-02").AwaitLog(t, "non-zero exit code 7")
		})
		t.Run("retry and failover", func(t *testing.T) {
			g.client.write(t, report, "import sys; print('report for', sys.argv[1])")
			dag := g.run(t, runDAG)
			first := dag.AwaitLog(t, polling)[1]
			signalProcess(t, g.wantDriver(t, first, model.JobRunning).Attempts[0].PID, syscall.SIGKILL)
			// Before it submits again, the retry asks rest-port about the first driver.
			second := dag.AwaitLog(t, `(?s)Driver `+first+` status: FAILED.*`+polling)[1]
			g.leader(t).master.Kill()
			g.client.shell(t, g.user, "touch "+g.shared+"/data/{open,exit}")
			dag.AwaitLog(t, "report for 2025-06-01")
			dag.Succeed(t)
			g.wantDriver(t, second, model.JobFinished)
			if out := g.operate(t, "logs", second).Stdout; !strings.Contains(out, sumResult) {
				t.Errorf("the driver printed %q, want %q", out, sumResult)
			}
		})
	})
}

func TestSparkTools_HistoryServer(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		g := newGuide(t, "examples/history-server/README.md", "carol", s)
		g.storeLogin(t)
		g.client.shell(t, "root", "useradd -m -U spark-history\n"+g.block(t, "Create the directory", "sh"))
		g.client.shell(t, "spark-history", g.block(t, "Start the server", "sh"))
		g.asOperator(t, g.block(t, "Tell Hearth its address", "sh"))
		start := func(code string) *e2e.LoggedProcess {
			// No worker can fit these executors, which saves their JVMs.
			g.client.write(t, "/home/carol/job.py", `import pyspark, signal
def context(name, logged=True):
    conf = pyspark.SparkConf().set("spark.executor.memory", "1t").set("spark.ui.enabled", "false")
    return pyspark.SparkContext(appName=name, conf=conf if logged else conf.set("spark.eventLog.enabled", "false"))
`+code)
			return g.run(t, g.block(t, "Run an application", "sh"))
		}
		access := g.access(t, rigSubmitter)
		access.Token = e2e.ReadToken(t, g.client.path("/home/"+rigOperator+"/tls/token"))
		operator, err := access.Client(rigOperator, strings.Split(addrs(g.hosts, "7070"), ",")...)
		if err != nil {
			t.Fatal(err)
		}
		defer operator.Close()
		app := func(name string) api.JobView {
			apps := appRecords(t, operator).Jobs
			i := slices.IndexFunc(apps, func(a api.JobView) bool { return a.Name == name })
			if i < 0 {
				t.Fatalf("no application is named %s: %+v", name, apps)
			}
			return apps[i]
		}

		out := start("context('job-UNKNOWN').stop(); context('unlogged', False).stop()").Succeed(t)
		if want := "history ui  " + app("job-UNKNOWN").HistoryURL + "\n"; !strings.Contains(out, want) {
			t.Errorf("the driver's status lacks %q", want)
		}
		if got := app("unlogged").HistoryURL; got != "" {
			t.Errorf("an application without an event log links to %s", got)
		}
		start("context('job-FAILED'); raise SystemExit(7)").Wait(t)
		ready := filepath.Join(g.shared, "ready")
		killed := start(fmt.Sprintf("context('job-KILLED'); open(%q, 'w'); signal.pause()", ready))
		g.await(t, "the SparkContext starts", func() string {
			if _, err := os.Stat(ready); err != nil {
				return err.Error()
			}
			return ""
		})
		g.operate(t, "kill", string(app("job-KILLED").ID))
		killed.Wait(t)

		for _, state := range []model.JobState{model.JobUnknown, model.JobFailed, model.JobKilled} {
			a := app("job-" + string(state))
			if a.State != state {
				t.Errorf("%s is %s", a.Name, a.State)
			}
			g.followHistoryLink(t, a)
		}
		if got := g.client.shell(t, rigSubmitter, "find "+g.shared+"/spark-events -mindepth 1 -prune -readable"); got != "" {
			t.Errorf("another user can read event logs:\n%s", got)
		}
	})
}

// followHistoryLink goes from an application's page in the web UI to its page on the History Server.
func (g *guide) followHistoryLink(t *testing.T, a api.JobView) {
	t.Helper()
	const curl = "curl -sSL --noproxy '*' "
	link := regexp.MustCompile(`href="([^"]+)">History UI`)
	g.await(t, "the History Server shows "+a.Name, func() string {
		page := g.client.shell(t, g.user,
			curl+`--cacert ca.pem -H "Authorization: Bearer $(cat *.token)" https://10.0.0.1:8080/jobs/`+string(a.ID))
		m := link.FindStringSubmatch(page)
		if m == nil {
			return e2e.Clip(page)
		}
		// If Spark 4.1 is asked for an application before it has scanned the log, it caches a page without the name.
		server, _, _ := strings.Cut(m[1], "/history/")
		listed := g.client.shell(t, g.user, curl+server+"/api/v1/applications 2>&1 || true") // it may still be starting
		if !strings.Contains(listed, a.Name) {
			return e2e.Clip(listed)
		}
		page = g.client.shell(t, g.user, curl+m[1])
		if !strings.Contains(page, a.Name+" - Spark Jobs") {
			return e2e.Clip(page)
		}
		return ""
	})
}

// Snakemake needs no Spark, but it needs the rig.
func TestSparkTools_Snakemake(t *testing.T) {
	countInMatrix(t, sparkInstalls(t)[0].Version)
	g := newGuide(t, "examples/snakemake/README.md", "carol")
	g.activate(e2e.PythonEnv(t, "snakemake"))
	g.storeLogin(t)
	dir := filepath.Join(g.shared, "workflow")
	g.profile += fmt.Sprintf("mkdir -p -m 700 %s; cd %[1]s\n", dir)
	g.run(t, g.block(t, "Create a profile", "sh")+"echo one two >a.txt; echo three >b.txt").Succeed(t)
	g.client.write(t, dir+"/Snakefile", g.block(t, "Run", "python")+`
rule broken:
    output: "never"
    shell: "echo no such sample >&2; false"

rule slow:
    output: "{n}.slow"
    shell: "sleep 3600"
`)
	snakemake := "exec " + strings.TrimSpace(g.block(t, "Run", "sh"))
	const submitted = `external jobid '(app-[\d-]+)'`

	t.Run("failure", func(t *testing.T) {
		run := g.run(t, snakemake+" broken")
		id := run.AwaitLog(t, submitted)[1]
		if code := run.Wait(t); code != 1 {
			t.Errorf("got exit code %d, want 1", code)
		}
		g.run(t, "hearth logs --stderr "+id).AwaitLog(t, `(?m)no such sample$`)
	})
	t.Run("cancel", func(t *testing.T) {
		// Snakemake does not cancel the jobs that it is polling at that moment. It exits only at the next poll.
		run := g.run(t, snakemake+" 1.slow 2.slow --seconds-between-status-checks 3600 --nolock")
		ids := run.AwaitLog(t, `(?s)`+submitted+`.*`+submitted)[1:]
		awaitAll := func(what string, done func(api.JobView) bool) {
			for _, id := range ids {
				g.await(t, id+" "+what, func() string {
					if a := g.describe(t, model.JobID(id)); !done(a) {
						return fmt.Sprintf("it is %s (%s)", a.State, a.Reason)
					}
					return ""
				})
			}
		}
		awaitAll("runs", func(a api.JobView) bool { return a.Running == 1 })
		signalProcess(t, run.Cmd.Process.Pid, syscall.SIGINT)
		awaitAll("is killed", func(a api.JobView) bool { return a.State == model.JobKilled })
	})
	t.Run("failover", func(t *testing.T) {
		run := g.run(t, snakemake)
		id := model.JobID(run.AwaitLog(t, submitted)[1])
		g.leader(t).master.Kill()
		run.Succeed(t)
		if got := e2e.ReadText(t, dir+"/total"); got != "3\n" {
			t.Errorf("got a total of %q, want 3", got)
		}
		a := g.describe(t, id)
		if got, want := fmt.Sprintf("%s %s %d %d", a.Name, a.User, a.ExecutorCores, a.MemoryMiB), "words carol 2 512"; got != want {
			t.Errorf("got name, user, cores and MiB %q, want %q", got, want)
		}
	})
}
