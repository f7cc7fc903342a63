//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/submit"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

// askOverRPC sends one request on a new connection to a master and returns the response's fields.
func askOverRPC(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, request []byte) map[string]any {
	t.Helper()
	return askWithSecret(t, c, m, "", request)
}

func askWithSecret(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, secret string, request []byte) map[string]any {
	t.Helper()
	nc, err := dialSpark(c.Net.Host("client"), m, secret)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	ask := func(endpoint string, content []byte) sparktest.Message {
		env := message.Envelope{Sender: message.Address{Host: "client", Port: 4500}, Endpoint: endpoint, Content: content}
		_ = frame.Write(nc, frame.Frame{Type: frame.Request, Body: env.Marshal()}) // Read fails too
		f, err := frame.Read(nc, 1<<20)
		response, parseErr := sparktest.Parse(f.Body)
		if err != nil || parseErr != nil {
			t.Fatalf("response %q: %v, %v", f.Body, err, parseErr)
		}
		return response
	}
	ask(message.EndpointVerifier, sparktest.CheckExistence(message.EndpointMaster))
	return ask(message.EndpointMaster, request).Fields
}

// submitOverRPC sends spark-submit's request to a master and returns the submission ID. No worker
// has its Scala version, so the driver stays queued.
func submitOverRPC(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, submitTime int) string {
	t.Helper()
	return submitWithSecret(t, c, m, "", submitTime)
}

func submitWithSecret(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, secret string, submitTime int) string {
	t.Helper()
	javaOpts := []string{fmt.Sprint("-Dspark.app.submitTime=", submitTime)}
	return fmt.Sprint(askWithSecret(t, c, m, secret, sparktest.RequestSubmitDriver(message.RequestSubmitDriver{
		JarURL: "file:/a.jar", Cores: 1, MemoryMiB: 64, Scala: "2.12",
		Command: message.Command{Args: []string{"", "", "App"}, JavaOpts: javaOpts},
	}))["driverId"])
}

// wantREST sends "METHOD action" to a master and checks that the response contains want.
func wantREST(t *testing.T, c *testcluster.Cluster, addr, request, body, want string) {
	t.Helper()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Net.Host("client").Dial(ctx, addr)
	}}
	defer transport.CloseIdleConnections()
	method, action, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+"/v1/submissions/"+action, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(got), want) {
		t.Errorf("%s: got %s (error %v), want %s in it", request, got, err, want)
	}
}

func TestSimSpark_ApplicationSharesOutcomeOfItsDriver(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		small := map[string]string{"spark.driver.memory": "64m", "spark.executor.memory": "64m"}
		spec, err := submit.Request{MainClass: "App", Properties: small}.Spec([]string{leader.SparkAddr()})
		if err != nil {
			t.Fatal(err)
		}
		id := submitDriver(t, c, spec)
		awaitDriver(c, id, driverstate.Running, 1, 5*time.Second)
		attempt, _ := c.View().Executor(id.Ref(1))
		env := map[string]string{model.SparkDriverVar: id.Ref(1).String()}
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Env: env}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.Running(app, 3, 5*time.Second)
		d.stop(app)

		time.Sleep(40 * time.Second) // longer than the driver timeout
		if a, _ := c.View().Job(app); !a.ContextStopped || a.CoresGranted > 0 {
			t.Fatalf("it is %s (%s) with %d cores, want it to wait for its driver without any", a.State, a.Reason, a.CoresGranted)
		}
		crashExecutor(t, c, id.Ref(1))
		awaitSparkEnd(c, app, model.JobFailed, time.Second)
		if a, _ := c.View().Job(app); a.ExitCode != 137 {
			t.Errorf("got exit code %d, want the driver's 137", a.ExitCode)
		}
		wantREST(t, c, leader.SparkRESTAddr(), "GET status/"+string(id), "", `"workerId" : "`+string(attempt.Worker))
	})
}

func TestSimSpark_ClusterModeThroughAnyMaster(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		near, far := c.Masters(leader)[0], c.Masters(leader)[1]
		id := submitOverRPC(t, c, near, 1)
		for _, m := range c.Masters() {
			if got := submitOverRPC(t, c, m, 1); got != id {
				t.Errorf("%s returned driver %s for the same request, want %s", m.Host, got, id)
			}
		}
		if got := submitOverRPC(t, c, near, 2); got == id {
			t.Errorf("a later submission from the same port returned the old driver %s", id)
		}
		d, ok := c.View().Job(model.JobID(id))
		if !ok {
			t.Fatalf("driver %s does not exist", id)
		}
		for _, m := range c.Masters() {
			if props := d.Spec.SparkProperties["spark.master"]; !strings.Contains(props, m.SparkAddr()) {
				t.Errorf("the driver does not list master %s:\n%s", m.SparkAddr(), props)
			}
		}
		// A forged secret must not fall back to the master's own rights.
		wantREST(t, c, near.SparkRESTAddr(), "POST create",
			`{"action": "CreateSubmissionRequest", "mainClass": "App", "sparkProperties": {"spark.authenticate.secret": "hearth-spark: :"}}`, "unauthenticated")

		c.KillMaster(leader)
		wantREST(t, c, near.SparkRESTAddr(), "GET status/"+id, "", `"driverState" : "SUBMITTED"`)
		wantREST(t, c, far.SparkAddr(), "POST kill/"+id, "", `"success" : true`)
		wantREST(t, c, near.SparkAddr(), "GET status/"+id, "", `"driverState" : "KILLED"`)
		wantREST(t, c, near.SparkRESTAddr(), "GET readyz", "", `"success" : true`)

		// The last master still has the driver in its replica.
		c.KillMaster(far)
		wantREST(t, c, near.SparkRESTAddr(), "GET status/"+id, "", "ErrorResponse")
		wantREST(t, c, near.SparkRESTAddr(), "GET readyz", "", "not ready")
		c.RestartMaster(far)
		c.RestartMaster(leader)
		c.Settled(20 * time.Second)
	})
}
