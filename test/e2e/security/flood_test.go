//go:build e2e

package security

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/support/testtier"
)

// The master has the lowest open file limit that it accepts, and the attacker shares the victims' address.
func TestFloods_LockNobodyOut(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	secret, limited := filepath.Join(t.TempDir(), "secret"), filepath.Join(t.TempDir(), "hearth")
	script := fmt.Appendf(nil, "#!/bin/sh\nulimit -n 4096 && GOGC=100 exec %q \"$@\"\n", c.Binary)
	if err := errors.Join(os.WriteFile(secret, []byte("correct-horse-battery-staple"), 0o600), os.WriteFile(limited, script, 0o700)); err != nil {
		t.Fatal(err)
	}
	c.Binary = limited
	m := c.RestartWith(t, c.Masters[0], "--spark-secret-file", secret, "--spark-rest-port", "0")
	c.Binary = e2e.Binary
	ann, bob := c.CreateToken(t, model.RoleSubmitter, "ann"), c.CreateToken(t, model.RoleSubmitter, "bob")

	t.Run("unfinished REST bodies", func(t *testing.T) {
		before := e2e.PeakMiB(t, m.PID)
		c.Access.FloodREST(t, m.SparkREST, 100)
		c.Access.FloodREST(t, m.Spark, 500) // this port has room for all the connections
		awaitRefusal(t, m, "anonymous Spark RPC bytes")
		after := e2e.PeakMiB(t, m.PID)
		t.Logf("peak memory: %d MiB before, %d MiB after", before, after)
		if after-before > 250 && !slices.Contains(e2e.BuildFlags, "-race") {
			testtier.Timed(t).Errorf("the master grew by more than 250 MiB")
		}
	})
	t.Run("log streams", func(t *testing.T) {
		follow := func(token string) (model.JobID, int, error) {
			app := c.As(t, token, "submit", "--service", "--", "sleep", "600").WantCode(t, 0).App(t)
			c.AwaitRunning(t, app, 1)
			as := e2e.Access{TLS: c.Access.TLS, Token: e2e.ReadToken(t, token)}
			f, refusal := as.FloodLogs(t, m.GRPC, model.ExecutorRef{Job: app}, 200)
			return app, f.Open(), refusal
		}
		app, held, refusal := follow(bob)
		if held < 64 || !strings.Contains(fmt.Sprint(refusal), `too many log streams (limit 160): user "bob"`) {
			t.Errorf("bob holds %d streams and got %v, want at least 64 and the limit", held, refusal)
		}
		if _, held, refusal := follow(ann); held == 0 {
			t.Errorf("ann got no stream: %v", refusal)
		}
		c.Run(t, "logs", string(app)).WantCode(t, 0)
	})
	t.Run("idle connections", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "spark.conf")
		c.As(t, ann, "spark", "properties", "--out", path).WantCode(t, 0)
		conf, err := sparkconf.Parse([]byte(e2e.ReadText(t, path)))
		if err != nil {
			t.Fatal(err)
		}
		established := dialSpark(t, m.Spark, conf[sparkconf.Secret])
		c.Access.FloodIdleHTTP(t, m.HTTP, 300)
		for addr, n := range map[string]int{m.Spark: 8300, m.HTTP: 4100, m.GRPC: 2100, m.Raft: 200, m.Serf: 300} {
			c.Access.FloodSilent(t, addr, n)
		}
		c.Run(t, "operator", "snapshot", "save", filepath.Join(t.TempDir(), "backup.snap")).WantCode(t, 0)
		registerDriver(t, established, 1)
		registerDriver(t, dialSpark(t, m.Spark, conf[sparkconf.Secret]), 2)
		for _, port := range []string{"Spark RPC", "HTTP", "Raft", "gossip"} {
			awaitRefusal(t, m, port+" connections")
		}
		if n := c.LogLines(t, m, "too many open files"); n > 0 {
			t.Errorf("the master ran out of descriptors %d times", n)
		}
	})
}

func awaitRefusal(t *testing.T, m *e2e.Node, name string) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, "a refusal is counted", func() string {
		if series := fmt.Sprintf("hearth_limit_refusals_total{limit=%q}", name); !strings.Contains(m.Page(t, "/metrics"), series) {
			return "no " + series
		}
		return ""
	})
}

// dialSpark returns a connection on which the master has responded to a driver's first request.
func dialSpark(t *testing.T, addr, secret string) net.Conn {
	t.Helper()
	raw, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	_ = raw.SetDeadline(time.Now().Add(4 * e2e.SettleWithin))
	conn, err := auth.Connect(raw, auth.Config{Secret: secret}, auth.SASL)
	if err != nil {
		t.Fatal(err)
	}
	askSpark(t, conn, frame.Request, sparktest.CheckExistence(message.EndpointMaster))
	return conn
}

func askSpark(t *testing.T, conn net.Conn, typ frame.Type, content []byte) []byte {
	t.Helper()
	body := message.Envelope{Endpoint: message.EndpointMaster, Content: content}.Marshal()
	if err := frame.Write(conn, frame.Frame{Type: typ, Body: body}); err != nil {
		t.Fatal(err)
	}
	reply, err := frame.Read(conn, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return reply.Body
}

func registerDriver(t *testing.T, conn net.Conn, port int) {
	t.Helper()
	reply := askSpark(t, conn, frame.OneWay, sparktest.RegisterApplication(sparktest.App{
		Name: "victim", Driver: message.Address{Host: "127.0.0.1", Port: port}, Env: map[string]string{"HEARTH_SPARK_VERSION": "4.0"},
	}))
	if !bytes.Contains(reply, []byte("RegisteredApplication")) {
		t.Errorf("got %q, want RegisteredApplication", reply)
	}
}
