//go:build e2e

package cli

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func wantPrinted(t *testing.T, r e2e.Result, want string) {
	t.Helper()
	if got := r.WantCode(t, 0).Stdout; !strings.Contains(got, want) {
		t.Errorf("hearth %q: got %q, want %q", r.Args, got, want)
	}
}

func TestDev_KeepsItsDataAndLeavesNoProcess(t *testing.T) {
	u := e2e.NewDevUser(t, "PYSPARK_PYTHON=/bin/false")
	dev := u.Start(t)
	dev.AwaitLog(t, `pip install 'pyspark\[connect\]==4\.1\.\*'`)
	wantPrinted(t, u.Run(t, "", "settings", "get", "policy"), "fair")
	wantPrinted(t, u.Run(t, "", "login", "--show"), dev.AwaitLog(t, `Web UI: http://\w+\.localhost:\d+\n`)[0])
	u.Run(t, "", "dev").WantCode(t, 2).WantStderr(t, "already running")
	u.Run(t, "", "logout").WantCode(t, 2).WantStderr(t, "stop hearth dev first")
	u.Run(t, "swordfish", "secret", "set", "DB").WantCode(t, 0)
	u.Run(t, "", "submit", "--name", "yearly", "--schedule", "@yearly", "--secret", "DB", "--", "sh", "-c", `echo "length ${#DB}"`).WantCode(t, 0)
	wantPrinted(t, u.Run(t, "", "submit", "--name", "first", "--follow", "--", "printenv", "DEV_USER"), u.Home) // so Stop sees jobs
	u.Run(t, "", "submit", "--service", "--", "sh", "-c", "setsid sleep 600 & sleep 600").WantCode(t, 0)

	master := dev.AwaitLog(t, `logged in to dev at (\S+)`)[1]
	ca := filepath.Join(config.FindLogins(u.Env).Dir(config.DevCluster), "ca.pem")
	if r := e2e.Hearth(t, "submit", "--masters", master, "--tls-ca-file", ca, "--", "true"); r.Code == 0 || !strings.Contains(r.Stderr, "token") {
		t.Errorf("a stranger's submission: got %+v, want a refusal", r)
	}
	u.Stop(t, dev, syscall.SIGINT)
	log, err := os.ReadFile(filepath.Join(u.Home, ".local/state/hearth-dev/worker-1.log"))
	if err != nil || strings.Contains(string(log), string(api.AlarmSharedAccount)) {
		t.Errorf("got %v, and want no alarm in the worker's log:\n%s", err, log)
	}

	u.Run(t, "", "dev", "--port", "0", "--master-count", "3").WantCode(t, 2).WantStderr(t, "has 1 master", "--reset")
	if err := config.FindLogins(u.Env).Save("prod", []string{"127.0.0.1:1"}, ca, "token"); err != nil {
		t.Fatal(err)
	}
	u.Run(t, "trial", "secret", "set", "DB").WantCode(t, 3).WantStderr(t, "dev is not running", "hearth cluster use prod")
	u.Run(t, "", "cluster", "use", "prod").WantCode(t, 0)
	dev = u.Start(t)
	wantPrinted(t, u.Run(t, "", "cluster", "current"), "prod")
	u.Run(t, "", strings.Fields(dev.AwaitLog(t, `A first job: hearth (.*)`)[1])...).WantCode(t, 0)
	u.Env = append(u.Env, dev.AwaitLog(t, `export (\S+)`)[1])
	wantPrinted(t, u.Run(t, "", "schedule", "run", "yearly", "--follow"), "length 9")
	wantPrinted(t, u.Run(t, "", "logs", "first"), u.Home)
	u.Stop(t, dev, syscall.SIGHUP)
}

func TestDev_SurvivesItsLeaderAndStopsWhenKilled(t *testing.T) {
	testtier.Long(t)
	u := e2e.NewDevUser(t)
	dev := u.Start(t, "--master-count", "3")
	u.Run(t, "", "submit", "--name", "service", "--service", "--", "sleep", "600").WantCode(t, 0)
	leader, _ := strconv.Atoi(dev.AwaitLog(t, `kill -9 (\d+)`)[1])
	e2e.OpenProc(t, leader).Kill9(t)
	u.Run(t, "", "submit", "--wait", "--", "true").WantCode(t, 0)
	e2e.RunTool(t, "", "curl", "-sSf", "--noproxy", "*", dev.AwaitLog(t, `Web UI: (\S+)`)[1])
	dev.AwaitLog(t, `master-\d runs again`)
	e2e.Eventually(t, e2e.SettleWithin, "the cluster is healthy", func() string {
		if out := u.Run(t, "", "status").Stdout; !strings.Contains(out, "is healthy") {
			return out
		}
		return ""
	})
	login, err := config.FindLogins(u.Env).Read(config.DevCluster)
	if err != nil || len(login.Masters) != 3 {
		t.Fatalf("got the login %+v, %v", login, err)
	}
	for _, master := range login.Masters { // including the restarted one
		u.Run(t, "", "job", "list", "--masters", master).WantCode(t, 0)
	}
	var job api.JobView
	u.Run(t, "", "job", "show", "service", "-o", "json").Decode(t, &job)
	if len(job.Executors) != 1 || job.Executors[0].Terminal {
		t.Errorf("got the executors %+v, want the first one still running", job.Executors)
	}

	dev.Kill()
	u.AwaitNoProcess(t)
	dev = u.Start(t)
	wantPrinted(t, u.Run(t, "", "job", "list"), "service")
	u.Stop(t, dev, syscall.SIGTERM)

	dev = u.Start(t, "--reset")
	u.Run(t, "", "job", "show", "service").WantStderr(t, "not found")
	u.Stop(t, dev, syscall.SIGINT)
}

func TestDev_ErrorsNameTheFix(t *testing.T) {
	u := e2e.NewDevUser(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	u.Run(t, "", "dev", "--port", port).WantCode(t, 2).WantStderr(t, port, "--port")
	u.Run(t, "", "dev", "--reset", "--dir", u.Home).WantCode(t, 2).WantStderr(t, "unrelated file")
	u.Env = append(u.Env, "SPARK_HOME="+u.Home)
	u.Run(t, "", "dev").WantCode(t, 2).WantStderr(t, "SPARK_HOME", "must be a Spark installation")
}
