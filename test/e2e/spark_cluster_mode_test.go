//go:build e2e && spark

package e2e

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/model"
)

const (
	sumResult   = "computed (0,166833) (1,166167) (2,166500)"
	submittedAs = `submitted as (driver-[\d-]+)`
)

// submitSum runs spark-submit in cluster mode.
func (s sparkInstall) submitSum(t testing.TB, url, jar string, conf sparkConf, args ...string) *sparkProcess {
	t.Helper()
	return s.start(t, conf, "spark-submit", slices.Concat(
		[]string{"--master", url, "--deploy-mode", "cluster", "--driver-memory", "512m", "--class", "Sum"}, args, []string{jar})...)
}

// awaitSparkDriver waits until a cluster-mode driver satisfies done.
func (c *cluster) awaitSparkDriver(t testing.TB, id, what string, done func(model.DriverView) bool) (v model.DriverView) {
	t.Helper()
	eventually(t, sparkWithin, id+" "+what, func() string {
		if v = c.driver(t, id); done(v) {
			return ""
		}
		state := fmt.Sprintf("it is %s with attempt %d (%s)", v.State, v.Attempt, v.Reason)
		if v.Terminal {
			t.Fatalf("want that %s %s, but %s\n%s", id, what, state, clip(c.run(t, "driver", "logs", "--stderr", id).stdout))
		}
		return state
	})
	return v
}

// wantDriverOutput waits until a driver has finished, and checks its standard output.
func (c *cluster) wantDriverOutput(t testing.TB, id, want string) {
	t.Helper()
	c.awaitSparkDriver(t, id, "finishes", func(v model.DriverView) bool { return v.State == model.DriverFinished })
	if got := c.run(t, "driver", "logs", id).wantCode(t, 0).stdout; !strings.Contains(got, want) {
		t.Errorf("%s printed %q, want %q in it", id, clip(got), want)
	}
}

// sparkREST calls the REST submission API of one master.
type sparkREST struct {
	url   string
	token string
	tls   *tls.Config
}

type restResponse struct {
	SubmissionID, DriverState, Message string
	Success                            bool
}

// call sends "METHOD action" with an optional JSON body, and checks the status code.
func (r sparkREST) call(t testing.TB, request string, body any, code int) (out restResponse) {
	t.Helper()
	text, _ := json.Marshal(body)
	method, action, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, r.url+"/v1/submissions/"+action, strings.NewReader(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+r.token)
	resp, err := (&http.Transport{DisableKeepAlives: true, TLSClientConfig: r.tls}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, err = io.ReadAll(resp.Body); err != nil || resp.StatusCode != code || json.Unmarshal(text, &out) != nil {
		t.Fatalf("%s: got %d %s (error %v), want %d", request, resp.StatusCode, text, err, code)
	}
	return out
}

// createRequest returns the body of a small submission.
func createRequest(resource, mainClass string, conf sparkConf) map[string]any {
	conf["spark.driver.memory"], conf["spark.driver.defaultJavaOptions"] = "512m", quickJVM
	return map[string]any{"action": "CreateSubmissionRequest", "appResource": resource, "mainClass": mainClass, "sparkProperties": conf}
}

func writeScript(t testing.TB, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSparkClusterMode_RPC(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		// The workers prefer a release with the other Scala version, if one is under test.
		installs := slices.DeleteFunc(sparkInstalls(t), func(other sparkInstall) bool { return other.version[0] == s.version[0] })
		jar, c := s.sumJar(t), newSparkCluster(t, size{}, append(installs, s)...)
		p := s.submitSum(t, sparkURL(c.masters...), jar, sparkConf{"spark.standalone.submit.waitAppCompletion": "true"})
		id := p.awaitLog(t, submittedAs)[1]
		c.wantDriverOutput(t, id, sumResult)
		p.awaitLog(t, id+" is FINISHED")
		p.succeed(t)
		var list struct{ Drivers []model.DriverView }
		if c.run(t, "drivers", "--all", "-o", "json").wantCode(t, 0).decode(t, &list); len(list.Drivers) != 1 {
			t.Errorf("three masters created %d drivers, want 1", len(list.Drivers))
		}

		// This application never gets an executor. Its driver outlives the only master it was given.
		standby := c.standbys(t)[0]
		p = s.submitSum(t, sparkURL(standby), jar, sparkConf{"spark.executorEnv.HEARTH_REQUIRE": "zone=none"}, "--supervise")
		id = p.awaitLog(t, submittedAs)[1]
		p.awaitLog(t, "Driver running on")
		p.succeed(t)
		first := c.awaitSparkDriver(t, id, "registers", func(v model.DriverView) bool { return len(v.Apps) == 1 })
		standby.proc.kill9(t)
		if err := syscall.Kill(first.Attempts[0].PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		second := c.awaitSparkDriver(t, id, "registers again", func(v model.DriverView) bool { return v.Attempt == 2 && len(v.Apps) == 1 })
		c.wantEnded(t, first.Apps[0], model.AppFailed)

		s.start(t, nil, "spark-class", "org.apache.spark.deploy.Client", "kill", sparkURL(c.others(standby)...), id).
			awaitLog(t, "Kill request for "+id)
		c.awaitSparkDriver(t, id, "is killed", func(v model.DriverView) bool { return v.State == model.DriverKilled })
		c.awaitEnded(t, second.Apps[0], sparkWithin)
		c.restart(t, standby)
	})
}

func TestSparkClusterMode_REST(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		jar, c := s.sumJar(t), newSparkCluster(t, size{}, s)
		standby := c.standbys(t)[0]
		url, api := "spark://"+standby.SparkREST, sparkREST{url: "http://" + standby.SparkREST}
		p := s.submitSum(t, url, jar, sparkConf{"spark.master.rest.enabled": "true"})
		id := p.awaitLog(t, submittedAs)[1]
		p.succeed(t)
		c.wantDriverOutput(t, id, sumResult)
		s.start(t, nil, "spark-submit", "--master", url, "--status", id).awaitLog(t, `"driverState" : "FINISHED"`)

		id = api.call(t, "POST create", createRequest(jar, "Missing", sparkConf{}), http.StatusOK).SubmissionID
		c.awaitSparkDriver(t, id, "fails", func(v model.DriverView) bool { return v.Terminal })
		if got := api.call(t, "GET status/"+id, nil, http.StatusOK); got.DriverState != "FAILED" || !strings.Contains(got.Message, "Missing") {
			t.Errorf("got %+v, want FAILED with the name of the missing class", got)
		}

		id = api.call(t, "POST create", createRequest(jar, "Missing", sparkConf{"spark.driver.supervise": "true"}), http.StatusOK).SubmissionID
		c.awaitSparkDriver(t, id, "is relaunched", func(v model.DriverView) bool { return v.Attempt > 1 })
		s.start(t, nil, "spark-submit", "--master", url, "--kill", id).awaitLog(t, "Kill request for "+id)
		c.awaitSparkDriver(t, id, "is killed", func(v model.DriverView) bool { return v.State == model.DriverKilled })
	})
}

func TestSparkClusterMode_Python(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{masters: 1, workers: 1}, s)
		lib := writeScript(t, "lib.py", "def double(n): return 2 * n\n")
		app := writeScript(t, "app.py", `
import sys, lib
from pyspark import SparkContext
sc = SparkContext()
total = sc.parallelize(range(int(sys.argv[1])), 1).map(lib.double).sum()
print(sc.appName, total, ascii(sc.getConf().get("spark.note")))
sc.stop()
sys.exit(3)
`)
		id := strings.TrimSpace(c.run(t, "spark", "submit", "--name", "etl", "--py-files", lib, "--conf", `spark.note=é=\ #`,
			"--driver-memory", "512m", "--executor-memory", "512m", "--total-executor-cores", "1", "--spark-version", s.version,
			"--driver-java-options", quickJVM, "--conf", "spark.executor.extraJavaOptions="+quickJVM, "--conf", "spark.ui.enabled=false",
			app, "10").wantCode(t, 0).stdout)
		c.awaitSparkDriver(t, id, "exits", func(v model.DriverView) bool { return v.Terminal })
		c.run(t, "driver", "wait", id).wantCode(t, 3)
		if got, want := c.run(t, "driver", "logs", id).stdout, `etl 90 '\xe9=\\ #'`; !strings.Contains(got, want) {
			t.Errorf("the driver printed %q, want %s", clip(got), want)
		}
	})
}

func TestSparkClusterMode_Tokens(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		t.Setenv(secureVariable, "1")
		c := newSparkCluster(t, size{masters: 1, workers: 1}, s)
		c.requireSparkSecret(t, "--spark-rest-port", "0")
		m := c.masters[0]
		token := func(name string) string { return readToken(t, c.createToken(t, model.RoleSubmitter, name)).Reveal() }
		alice, bob := sparkREST{url: "http://" + m.SparkREST, token: token("alice")}, sparkREST{url: "http://" + m.Spark, token: token("bob")}

		// No worker has this version, so the driver stays queued and needs no jar.
		p := s.submitSum(t, sparkURL(m), "file:/none.jar", authenticated(sparkConf{
			"spark.executorEnv.HEARTH_TOKEN": alice.token, "spark.executorEnv.HEARTH_SPARK_VERSION": "9.9",
		}))
		id := p.awaitLog(t, submittedAs)[1]
		p.awaitLog(t, id+" is SUBMITTED")
		p.succeed(t)
		public := string(c.driver(t, id).ID)
		sparkREST{url: alice.url}.call(t, "GET status/"+public, nil, http.StatusUnauthorized)
		bob.call(t, "POST kill/"+public, nil, http.StatusForbidden)
		bob.call(t, "POST killall", nil, http.StatusForbidden)
		alice.url, alice.tls = "https://"+m.SparkREST, &tls.Config{InsecureSkipVerify: true}
		alice.call(t, "GET status/"+public, nil, http.StatusOK)
		// These two send no token.
		s.start(t, nil, "spark-submit", "--master", sparkURL(m), "--kill", id).awaitLog(t, "Kill request for "+id)
		s.start(t, nil, "spark-submit", "--master", sparkURL(m), "--status", id).awaitLog(t, `"driverState" : "KILLED"`)
		key := strings.TrimPrefix(id, public+"-")
		for _, args := range [][]string{{"drivers", "--all"}, {"history"}, {"audit"}, {"driver", "status", id}, {"driver", "kill", id}, {"why", id}} {
			if out := c.run(t, append(args, "-o", "json")...).wantCode(t, 0).stdout; strings.Contains(out, key) {
				t.Errorf("hearth %s shows the secret part of %s:\n%s", args, id, out)
			}
		}
		if strings.Contains(readText(t, c.dataDir(m)+".log"), key) {
			t.Errorf("the master logged the secret part of %s", id)
		}

		// The worker supplies the Spark secret, and the attempt's token for the registration.
		app := writeScript(t, "app.py", "from pyspark import SparkContext\nprint('registered', SparkContext().applicationId)\n")
		id = alice.call(t, "POST create", createRequest(app, "", sparkConf{"spark.executorEnv.HEARTH_REQUIRE": "zone=none"}), http.StatusOK).SubmissionID
		c.wantDriverOutput(t, id, "registered app-")
		if got := c.driver(t, id).User; got != "alice" {
			t.Errorf("the driver belongs to %q, want alice", got)
		}
		grep := exec.Command("grep", "-rlF", "-e", sparkSecret, "-e", alice.token, c.dataDir(m), c.dataDir(m)+".log")
		if files, _ := grep.Output(); grep.ProcessState.ExitCode() != 1 {
			t.Errorf("grep exited with %d; files with credentials: %s", grep.ProcessState.ExitCode(), files)
		}
	})
}

// The cluster requires tokens, which Airflow cannot send when it polls.
func TestSparkTools_Airflow(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		install := exec.Command(filepath.Join("..", "..", "tools", "install-airflow.sh"))
		install.Stderr = os.Stderr
		packages, err := install.Output()
		if err != nil {
			t.Fatalf("install Airflow: %v", err)
		}
		t.Setenv(secureVariable, "1")
		jar, c := s.sumJar(t), newSparkCluster(t, size{workers: 1}, s)
		c.requireSparkSecret(t)
		conf := authenticated(sparkConf{"spark.executorEnv.HEARTH_TOKEN": readToken(t, c.createToken(t, model.RoleSubmitter, "airflow")).Reveal()})
		s.env = []string{"AIRFLOW_HOME=" + t.TempDir(), "PYTHONPATH=" + strings.TrimSpace(string(packages))}
		// The shell receives the path of spark-submit as $0, and Airflow looks for it in PATH.
		s.wrapper = []string{"sh", "-c", `PATH=${0%/*}:$PATH exec python3 "$@"`}
		leader := c.leader(t)
		task := s.start(t, conf, "spark-submit", sparkTestdata(t, "airflow_task.py"), sparkURL(append([]*node{leader}, c.others(leader)...)...), jar)
		id := task.awaitLog(t, `(?m)^submitted (driver-[\d-]+)`)[1]
		leader.proc.kill9(t)
		c.wantDriverOutput(t, id, sumResult)
		if got := task.awaitLog(t, `final state (\w+)`)[1]; got != "FINISHED" {
			t.Errorf("Airflow saw the state %s, want FINISHED", got)
		}
		c.restart(t, leader)
	})
}
