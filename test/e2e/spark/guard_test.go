//go:build e2e && spark

package spark

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
)

// The types of Spark's messages, from org.apache.spark.network.protocol.Message.
const (
	chunkFetchRequest = 0
	streamRequest     = 6
)

func sparkFrame(messageType byte, fields []byte) []byte {
	const headerBytes = 9
	header := binary.BigEndian.AppendUint64(nil, uint64(headerBytes+len(fields)))
	return slices.Concat(header, []byte{messageType}, fields)
}

func fileRequest(name string) []byte {
	length := binary.BigEndian.AppendUint32(nil, uint32(len(name)))
	return sparkFrame(streamRequest, append(length, name...))
}

// blockRequest asks for chunk 0 of stream 0.
func blockRequest() []byte { return sparkFrame(chunkFetchRequest, make([]byte, 12)) }

// askAsStranger sends a request without a handshake. It returns the start of the response, which is empty if the
// server closes the connection. It fails only if it cannot connect.
func askAsStranger(address string, request []byte) (string, error) {
	conn, err := net.DialTimeout("tcp", address, e2e.SparkWithin)
	if err != nil {
		return "", err
	}
	return ask(conn, request), nil
}

// ask is askAsStranger for a connection, which it closes.
func ask(conn net.Conn, request []byte) string {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(e2e.SparkWithin))
	_, _ = conn.Write(request) // the read fails too
	response := make([]byte, 200)
	n, _ := conn.Read(response)
	return string(response[:n])
}

// probeDriverPort returns a port for a driver that has not started yet. A stranger asks that port for files and
// blocks from the moment that it opens. check stops him, and fails the test if he got any response.
func probeDriverPort(t *testing.T) (port string, check func()) {
	address := testport.Unused(t)
	requests := [][]byte{blockRequest()}
	for _, name := range inputStreams {
		requests = append(requests, fileRequest(name))
	}
	var refused, sent int
	var responses []string
	var stranger sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stranger.Wait)
	stranger.Go(func() {
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			response, err := askAsStranger(address.String(), requests[sent%len(requests)])
			if err != nil {
				refused++
				continue
			}
			sent++
			if response != "" {
				responses = append(responses, response)
			}
		}
	})
	return fmt.Sprint(address.Port()), func() {
		t.Helper()
		stop()
		stranger.Wait()
		t.Logf("a stranger got %d responses to %d requests", len(responses), sent)
		if refused == 0 || sent < len(requests) {
			t.Errorf("the probe missed the opening of the port: %d refused connections, %d requests", refused, sent)
		}
		if len(responses) > 0 {
			t.Errorf("a stranger got responses, such as %q", responses[0])
		}
	}
}

// One properties file serves all releases. Each program uses its files on an executor, and runs a query: in Spark 4
// that adds a directory to the file server, as starting spark-shell does.
func TestSparkSecurity_DriverPortIsGuardedFromTheStart(t *testing.T) {
	installs := allInstalls(t)
	c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, installs...)
	requireSparkSecret(t, c)
	token, dir := c.CreateToken(t, model.RoleSubmitter, ann), t.TempDir()
	e2e.RunTool(t, "", "bash", "-ec", "cd "+dir+"\n"+makeInputs)
	file := c.SparkConfOf(t, token, e2e.SparkConf{"spark.ui.port": "0"})
	confWith := func(more e2e.SparkConf) e2e.SparkConf {
		conf := maps.Clone(file)
		maps.Copy(conf, more)
		return conf
	}

	clientMode := func(t *testing.T, s e2e.SparkInstall, port string) {
		conf := confWith(e2e.SparkConf{"spark.driver.port": port, "spark.ui.enabled": "true"})
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), conf, "--files", dir+"/creds.conf")
		d.Want(t, `sql().range(1).count()`, "1")
		d.Want(t, `sc.range(1, numSlices=1).map(lambda _: open(__import__("pyspark").SparkFiles.get("creds.conf")).read().strip()).first()`,
			`"`+inputCanary+`"`)
		browse(t, http.MethodGet, "http://"+c.Leader(t).HTTP+"/proxy/"+string(d.App)+"/")
		wantGuardedUI(t, d, model.Secret(conf[sparkconf.Secret]))
		if strings.Contains(d.Log(t), "has not loaded Hearth's agent") {
			t.Error("the masters do not recognize a guarded driver")
		}
		d.Finish(t, c)
	}
	clusterMode := func(t *testing.T, s e2e.SparkInstall, port string) {
		env := append([]string{config.EnvMasters + "=" + c.Leader(t).GRPC, config.EnvTokenFile + "=" + token}, s.Env...)
		job := e2e.StartLogged(t, "cluster mode", env,
			"bash", "-c", "cd "+dir+`; exec "$0" spark submit --follow --env JAVA_TOOL_OPTIONS`+inputFlags+`"$@"`,
			e2e.Binary, "--spark-version", s.Version, "-c", "spark.ui.port=0", "-c", "spark.driver.port="+port,
			"-c", "spark.executor.defaultJavaOptions="+e2e.QuickJVM, e2e.SparkTestdata(t, "inputs.py"))
		app := job.AwaitLog(t, `inputs read by (app-\S+)\n`)[1]
		c.Run(t, "kill", app).WantCode(t, 0)
		job.Wait(t)
	}
	sparkShell := func(t *testing.T, s e2e.SparkInstall, port string) {
		shell := s.Start(t, confWith(e2e.SparkConf{"spark.driver.port": port}), "spark-shell", "--files", dir+"/creds.conf")
		const read = `scala.io.Source.fromFile(org.apache.spark.SparkFiles.get("creds.conf")).mkString`
		const program = `println("read " + sc.range(0, spark.range(1).count, 1, 1).map(_ => ` + read + ").first)\n:quit\n"
		if _, err := io.WriteString(shell.Stdin, program); err != nil {
			t.Fatal(err)
		}
		shell.AwaitLog(t, "read "+inputCanary)
		shell.Succeed(t)
	}

	for _, s := range installs {
		s.Env = []string{"JAVA_TOOL_OPTIONS=" + e2e.QuickJVM}
		for mode, run := range map[string]func(*testing.T, e2e.SparkInstall, string){
			"client": clientMode, "cluster": clusterMode, "spark-shell": sparkShell,
		} {
			t.Run(s.Version+"/"+mode, func(t *testing.T) {
				countInMatrix(t, s.Version)
				port, check := probeDriverPort(t)
				run(t, s, port)
				check()
			})
		}
	}
}

func wantGuardedUI(t *testing.T, d *e2e.SparkDriver, secret model.Secret) {
	t.Helper()
	var ui string
	d.Decode(t, "sc.uiWebUrl", &ui)
	for name, tc := range map[string]struct{ token, want string }{
		"valid":          {guard.UIToken(secret, time.Now()), "200"},
		"expired":        {guard.UIToken(secret, time.Now().Add(-6*time.Minute)), "403"},
		"another user's": {guard.UIToken("bob", time.Now()), "403"},
		"malformed":      {"a.b.c", "403"},
	} {
		curl := e2e.StartIn(t, "", "curl", "-so", "/dev/null", "-w", "%{http_code}", "--noproxy", "*", "-H", "Authorization: Bearer "+tc.token, ui+"/jobs/")
		if got := curl.Wait(t).Stdout; got != tc.want {
			t.Errorf("%s token: status %s, want %s", name, got, tc.want)
		}
	}
}
