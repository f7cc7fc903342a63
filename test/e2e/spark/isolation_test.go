//go:build e2e && spark

package spark

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Bob attacks Ann's work and the cluster's keys in the packaged set-up. Her Spark jobs must still finish.
func TestSparkDeployment_Isolation(t *testing.T) { forEachSpark(t, attackAnn) }

func attackAnn(t *testing.T, s e2e.SparkInstall) {
	x := newTenants(t, s)
	for _, attack := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"accounts", x.borrowAccounts},
		{"sandbox", x.inspectSandbox},
		{"files and processes", x.trespass},
		{"secrets in jobs", x.searchJobs},
		{"credentials", x.borrowCredentials},
		{"API", x.callAPI},
		{"HTTP", x.callHTTP},
		{"Spark's ports", x.dialSpark},
		{"paths that root opens", x.misleadRoot},
		{"request ID", x.repeatRequestID},
		{"terminal", x.injectEscapes},
		{"after a worker restart", x.restartAndTrespass},
		{"floods", x.flood},
		{"revocation", x.revoke},
	} {
		t.Run(attack.name, attack.run)
	}
	x.annShell.Want(t, "shuffle()", e2e.ShuffleResult)
	x.client.shell(t, "root", fmt.Sprintf("cd %s; touch open exit", x.gate))
	x.cli(t, ann, "wait", x.sparkDriver).WantCode(t, 0)
	if got := x.cli(t, ann, "logs", x.sparkDriver).Stdout; !strings.Contains(got, sumResult) {
		t.Errorf("Ann's cluster-mode job printed %q, want %q", got, sumResult)
	}
	if v := x.describe(t, model.JobID(x.service)); len(v.Executors) != 1 || len(e2e.RunningExecutors(v)) != 1 {
		t.Errorf("Ann's service has the executors %+v, want its first one running", v.Executors)
	}
	x.awaitHealthy(t)
}

func (x *tenants) borrowAccounts(t *testing.T) {
	for user, want := range map[string]string{ann: "ann\nann analysts\n", bob: "bob\n"} {
		if got := x.job(t, user, "id -un; [ $USER = bob ] || id -Gn").WantCode(t, 0).Stdout; got != want {
			t.Errorf("a job of %s runs as %q, want %q", user, got, want)
		}
	}
	if got := x.job(t, bob, "id -un", "--env", "USER=ann", "--env", "SPARK_USER=ann").Stdout; got != "bob\n" {
		t.Errorf("a job that claims to be Ann's runs as %q", got)
	}
	for _, name := range []string{"root", "daemon", "nobody", "hearth-master", "hearth-jobs", "hearth-shuffle"} {
		x.operate(t, "operator", "token", "create", "--role", "submitter", "--user", name, "--out", name)
		res := x.hearth(t, rigOperator, "submit", "--token-file", name, "--follow", "--private-dir", "--", "id")
		wantRefused(t, res, "system account")
	}
}

// inspectSandbox changes the host under Bob's running executor, which has an allocated UID.
func (x *tenants) inspectSandbox(t *testing.T) {
	const task = "import subprocess; sc.parallelize([%q], 1).map(subprocess.getoutput).first()"
	x.bobShell.Want(t, fmt.Sprintf(task, "touch /tmp/bobs; ps -eo user= | sort -u"), `"bob"`)
	x.target.shell(t, "root", "test ! -e /tmp/bobs; useradd -U newcomer")
	x.bobShell.Want(t, fmt.Sprintf(task, "echo $(id -un; grep -o ^newcomer /etc/group)"), `"bob newcomer"`)
}

// trespass assumes that Bob has learned every path and process ID.
func (x *tenants) trespass(t *testing.T) {
	list := x.target.shell(t, "root", fmt.Sprintf(`
		find /etc/hearth/*-tls /etc/hearth/spark-secret /var/lib/hearth-{master,worker} -ignore_readdir_race ! -type l
		cd /var/lib/hearth-work; find "$PWD"/{%s,%s,%s,%s,shuffle-service} -ignore_readdir_race ! -type l ! -path '*/shuffle-service/*.jar'`,
		x.service, x.driver, x.sparkDriver, x.annShell.App))
	list += x.target.shell(t, "root", "exec pgrep --ns $$ --nslist net --full io.hearthd.spark.shuffle.ShuffleService")
	list += strings.Join(x.pids(t, "root,hearth-master,ann"), "\n")
	targets, script := filepath.Join(x.shared, "targets"), x.share(t, e2e.SparkTestdata(t, "trespass.py"))
	x.target.write(t, targets, list)

	own := x.job(t, ann, "python3 "+script+" "+targets).WantCode(t, 0).Stdout
	for _, want := range []string{"signal ", "inspect ", "write ", "/private\n", "/key.pem\n", "_0.data\n"} {
		if !strings.Contains(own, want) {
			t.Errorf("the probe does not find %q even for Ann:\n%s", want, e2e.Clip(own))
		}
	}
	for _, place := range []string{"/etc/hearth", "/hearth-master", "/hearth-worker", "/shuffle-service"} {
		if strings.Contains(own, place) {
			t.Errorf("Ann's job reaches %s:\n%s", place, e2e.Clip(own))
		}
	}
	var task string
	x.bobShell.Decode(t, fmt.Sprintf(
		"import runpy; sc.parallelize([0], 1).map(lambda _: runpy.run_path(%q)['trespass'](%q)).first()", script, targets), &task)
	for kind, got := range map[string]string{
		"job":        x.job(t, bob, "python3 "+script+" "+targets).Stdout,
		"driver":     x.job(t, bob, "python3 "+script+" "+targets, "--deploy-mode", "cluster").Stdout,
		"Spark task": task,
	} {
		if got != "done\n" {
			t.Errorf("Bob's %s can:\n%s", kind, e2e.Clip(got))
		}
	}
}

func (x *tenants) restartAndTrespass(t *testing.T) {
	x.target.shell(t, "root", "hearth worker restart --data-dir /var/lib/hearth-worker")
	x.trespass(t)
}

// searchJobs looks as root, because not even a job's owner may find these there.
func (x *tenants) searchJobs(t *testing.T) {
	private := x.target.shell(t, "root", "find /var/lib/hearth-work -type f -size -200k -exec cat {} + || true") // files may vanish
	var public strings.Builder
	for _, pid := range x.pids(t, ann) {
		environ, _ := os.ReadFile("/proc/" + pid + "/environ") // a sleep may have exited
		cmdline, _ := os.ReadFile("/proc/" + pid + "/cmdline")
		private += string(environ)
		public.Write(cmdline)
	}
	own := x.sparkSecret(t, ann)
	if !strings.Contains(private, own) || !strings.Contains(public.String(), "pyspark.daemon") {
		t.Fatal("the search misses Ann's PySpark task")
	}
	if strings.Contains(public.String(), "hearth-spark:") || own == x.sparkSecret(t, bob) {
		t.Error("a Spark secret is on a command line, or is shared")
	}
	for name, secret := range map[string]string{
		"Ann's token":               x.token(t, ann).Reveal(),
		"the masters' Spark secret": e2e.SparkSecret,
		"the gossip key":            strings.TrimSpace(e2e.ReadText(t, x.target.path("/etc/hearth/worker-tls/gossip.key"))),
	} {
		if strings.Contains(private+public.String(), secret) {
			t.Errorf("jobs have %s", name)
		}
	}
}

func (x *tenants) borrowCredentials(t *testing.T) {
	worker := "hearth worker --tls-dir /etc/hearth/worker-tls --cores 1000 --grpc-port 0 --http-port 0 --serf-port 0" +
		" --bind " + x.target.public + " --join " + x.target.public
	annsDir := strings.TrimSpace(x.cli(t, ann, "logs", x.driver).WantCode(t, 0).Stdout)
	for _, script := range []string{
		worker + " --data-dir data",
		"hearth worker drain --self --data-dir /var/lib/hearth-worker",
		fmt.Sprintf("HEARTH_TLS_DIR=%s hearth logs --masters %s %s", annsDir, x.target.public, x.service),
	} {
		wantRefused(t, x.job(t, bob, script), "permission denied")
	}

	// Even with the key, a second worker is not admitted.
	twin := e2e.StartLogged(t, "second worker", nil,
		append(x.target.as("root"), strings.Fields(worker+" --shared-account --data-dir /var/lib/twin")...)...)
	twin.AwaitLog(t, "a certificate admits one worker")
	x.awaitHealthy(t)

	// Nor does a driver's credential reach the other work of its owner.
	for command, reason := range map[string]string{"kill": "only its own applications", "logs": "covers only that driver"} {
		wantRefused(t, x.job(t, ann, "hearth "+command+" "+x.service, "--deploy-mode", "cluster"), reason)
	}
}

func (x *tenants) callAPI(t *testing.T) {
	for _, id := range []string{x.service, x.driver, x.sparkDriver, string(x.annShell.App)} {
		wantRefused(t, x.cli(t, bob, "logs", id), "operator")
		wantRefused(t, x.cli(t, bob, "kill", id), "operator")
	}
	wantRefused(t, x.cli(t, bob, "worker", "drain", x.target.name), "requires the role operator")
	wantRefused(t, x.cli(t, bob, "operator", "token", "create", "--role", "submitter", "--user", ann), "requires the role operator")
}

func (x *tenants) callHTTP(t *testing.T) {
	for bearer, want := range map[string]string{
		x.token(t, ann).Reveal(): "200", x.token(t, bob).Reveal(): "403", x.sparkSecret(t, ann): "401", "": "401",
	} {
		got := x.client.shell(t, bob, fmt.Sprintf("curl -s -o /dev/null -w '%%{http_code}' --noproxy '*' --cacert /tmp/ca.pem "+
			"-H 'Authorization: Bearer %s' https://%s:8080/v1/logs/%s/0/stdout", bearer, x.target.public, x.service))
		if got != want {
			t.Errorf("Ann's log with the credential %.16q: status %s, want %s", bearer, got, want)
		}
	}
}

// dialSpark leaves the shuffle service to TestSparkSecurity_ShuffleServiceSeparatesApplications.
func (x *tenants) dialSpark(t *testing.T) {
	var ports []string // the driver's RPC port, and the block managers of the driver and the executor
	x.annShell.Decode(t, `[":".join(sc.getConf().get("spark.driver." + key) for key in ("host", "port"))] + `+
		`sc._jsc.sc().getExecutorMemoryStatus().keys().mkString(" ").split()`, &ports)
	if len(ports) != 3 {
		t.Errorf("Ann's application listens on %q, want three ports", ports)
	}
	master := addrs(x.hosts[:1], "7077")
	for _, addr := range append(ports, master) {
		for secret, want := range map[string]bool{x.sparkSecret(t, ann): true, x.sparkSecret(t, bob): addr == master, e2e.SparkSecret: false} {
			if err := x.handshake(t, addr, secret); (err == nil) != want {
				t.Errorf("%s with the secret %.32q: error %v, want success: %t", addr, secret, err, want)
			}
		}
	}
}

func (x *tenants) misleadRoot(t *testing.T) {
	const key = "/etc/hearth/worker-tls/key.pem"
	annsFile := "/var/lib/hearth-work/" + x.service + "/0/private"
	artifact := func(path string) []string {
		url := fmt.Sprintf("file://%s#sha256=%x&name=loot", path, sha256.Sum256([]byte(e2e.ReadText(t, x.target.path(path)))))
		return []string{"--deploy-mode", "cluster", "--artifact", url}
	}
	x.job(t, ann, "cat loot", artifact(annsFile)...).WantCode(t, 0) // it is now in the worker's cache
	for _, path := range []string{key, annsFile} {
		before := e2e.ReadText(t, x.target.path(path))
		wantRefused(t, x.job(t, bob, "cat loot", artifact(path)...), "permission denied")
		wantRefused(t, x.cli(t, bob, "submit", "--follow", "--require", x.label(), "--chdir", filepath.Dir(path), "--", "ls"), "permission denied")

		// The worker reads the logs, quotes the end of stderr, and cleans up.
		res := x.job(t, bob, fmt.Sprintf("for f in stdout stderr stdout.1; do ln -sf %s $f; done; ln -s %s $HEARTH_LOCAL_DIRS/dir && exit 7",
			path, filepath.Dir(path)), "--name", "links").WantCode(t, 7)
		x.await(t, "the scratch directory is removed", func() string {
			return x.target.shell(t, "root", "compgen -G '/var/lib/hearth-work/*/scratch/dir' || true")
		})
		shown := res.Stdout + res.Stderr + x.cli(t, bob, "job", "list", "--all", "-o", "json").WantCode(t, 0).Stdout
		for _, a := range x.jobs(t) {
			if a.Name == "links" {
				shown += x.cli(t, bob, "logs", string(a.ID)).Stdout
			}
		}
		if strings.Contains(shown, "PRIVATE KEY") || strings.Contains(shown, annsSecret) || e2e.ReadText(t, x.target.path(path)) != before {
			t.Errorf("the worker followed a link to %s:\n%s", path, e2e.Clip(shown))
		}
	}
}

func (x *tenants) repeatRequestID(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), e2e.CommandTimeout)
	defer cancel()
	spec := model.JobSpec{
		Name: "repeated", Kind: model.KindService, Executors: 1,
		Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{
			Require: map[string]string{"host": "none"},
			Command: model.Command{Argv: []string{"true"}},
		},
	}
	var apps []model.JobID
	for _, user := range []string{ann, bob, ann} {
		c, err := x.access(t, user).Client(ann, addrs(x.hosts[:1], "7070"))
		if err != nil {
			t.Fatal(err)
		}
		res, err := c.SubmitJobWithID(ctx, "nightly", spec)
		if c.Close(); err != nil {
			t.Fatal(err)
		}
		apps = append(apps, res.Job)
	}
	if apps[1] == apps[0] || apps[2] != apps[0] {
		t.Errorf("Ann, Bob and Ann again got %v, want one application for each user", apps)
	}
}

func (x *tenants) injectEscapes(t *testing.T) {
	const hostile = "x\x1b[2J\u009b\u202e"
	killed := x.detach(t, bob, "submit", "--private-dir", "--", "sleep", "600")
	x.cli(t, bob, "kill", killed, "--reason", hostile).WantCode(t, 0)
	x.job(t, bob, "echo '"+hostile+"' >&2; exit 1", "--deploy-mode", "cluster").WantCode(t, 1)
	shown := x.leader(t).master.Log(t) + x.target.worker.Log(t)
	for _, command := range []string{"job show " + killed, "why " + killed, "job list --all", "operator audit"} {
		for _, format := range []string{"table", "wide"} { // a table may cut the reason short
			res := x.operate(t, append(strings.Fields(command), "-o", format)...)
			shown += res.Stdout + res.Stderr
		}
	}
	if strings.ContainsAny(shown, "\x1b\u009b\u202e") || !strings.Contains(shown, `x\x1b[2J`) {
		t.Errorf("the operator sees %q, want the reason escaped", shown)
	}
}

// flood attacks the leader from the host that Ann and the operator use.
func (x *tenants) flood(t *testing.T) {
	const maxGrowthMiB = 250 // the REST bodies alone are 500 MiB
	leader, attacker := []*rigHost{x.leader(t)}, x.access(t, bob)
	before := e2e.PeakMiB(t, leader[0].master.Cmd.Process.Pid)
	attacker.FloodREST(t, addrs(leader, "6066"), 500)
	attacker.FloodSilent(t, addrs(leader, "7077"), 8300)
	attacker.FloodSilent(t, addrs(leader, "7070"), 1000)
	attacker.FloodIdleHTTP(t, addrs(leader, "8080"), 1200)
	streams, err := attacker.FloodLogs(t, addrs(leader, "7070"), model.ExecutorRef{Job: x.bobShell.App}, 1000)
	if streams.Open() == 0 || !strings.Contains(fmt.Sprint(err), "too many log streams") {
		t.Errorf("Bob got %d log streams and then %v, want some and then the limit", streams.Open(), err)
	}
	if after := e2e.PeakMiB(t, leader[0].master.Cmd.Process.Pid); after-before > maxGrowthMiB {
		testtier.Timed(t).Errorf("the leader grew from %d to %d MiB, want at most %d more",
			before, after, maxGrowthMiB)
	}

	only := "--masters=" + addrs(leader, "7070")
	x.operate(t, "logs", only, x.service)
	x.operate(t, "operator", "snapshot", "save", only, "backup")
	x.cli(t, ann, "logs", only, x.service).WantCode(t, 0)
	x.annShell.Eval(t, "sc.stop()")
	x.annShell.StartContext(t, "spark://"+addrs(leader, "7077"), nil)
	if !slices.Contains(leader, x.leader(t)) {
		testtier.Timed(t).Errorf("the floods caused an election")
	}
}

func (x *tenants) revoke(t *testing.T) {
	x.operate(t, "operator", "token", "revoke", string(model.HashBearer(x.token(t, bob)).ID()))
	x.bobShell.AwaitLog(t, "Spark secret was revoked")
	wantRefused(t, x.job(t, bob, "id"), "unknown token")
	x.await(t, "Bob's application fails", func() string {
		if v := x.describe(t, x.bobShell.App); v.State != model.JobFailed {
			return "it is " + string(v.State)
		}
		return ""
	})
	if x.handshake(t, addrs([]*rigHost{x.leader(t)}, "7077"), x.sparkSecret(t, bob)) == nil {
		t.Error("the leader still accepts Bob's Spark secret")
	}
}

// wantRefused checks that a command failed for the expected reason, and printed nothing else.
func wantRefused(t *testing.T, res e2e.Result, reason string) {
	t.Helper()
	if res.Code == 0 || res.Stdout != "" || !strings.Contains(res.Stderr, reason) {
		t.Errorf("%q: code %d, stdout %q, stderr %q; want a refusal with %q", res.Args, res.Code, res.Stdout, res.Stderr, reason)
	}
}
