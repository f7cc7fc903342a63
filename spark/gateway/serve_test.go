package gateway

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/sparktest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

// exchange sends input to a gateway that has no cluster, and returns its output and its log.
func exchange(t *testing.T, cfg Config, input []byte) (output, log string) {
	t.Helper()
	var logged, received bytes.Buffer
	cfg.Log = hclog.New(&hclog.LoggerOptions{Output: &logged})
	cfg.Connect = func(model.Secret, string) (*client.Client, error) { return nil, errors.New("no cluster") }
	if cfg.Drivers.Connect == nil {
		cfg.Drivers = new(fakeDrivers).service()
	}
	cfg.Secrets = noSecrets{}
	cfg.Site = func(model.Tenant) sizing.Site { return sizing.Site{} }
	cfg.ChoosesSize = func() bool { return true }
	g := New(cfg)
	near, far := net.Pipe()
	defer far.Close()
	g.serveInbound(t.Context(), scripted{Conn: near, in: bytes.NewReader(input), out: &received})
	g.tasks.Wait()
	return received.String(), logged.String()
}

// noSecrets turns authentication off.
type noSecrets struct{ Secrets }

func (noSecrets) SparkAuthenticates() bool { return false }
func (noSecrets) Revoked(string) bool      { return false }

// scripted is a connection with fixed input.
type scripted struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (s scripted) Read(p []byte) (int, error)  { return s.in.Read(p) }
func (s scripted) Write(p []byte) (int, error) { return s.out.Write(p) }

func framed(typ frame.Type, content []byte) []byte {
	var b bytes.Buffer
	_ = frame.Write(&b, frame.Frame{Type: typ, Body: message.Envelope{Endpoint: message.EndpointMaster, Content: content}.Marshal()})
	return b.Bytes()
}

func greeting() []byte {
	return framed(frame.Request, sparktest.CheckExistence(message.EndpointMaster))
}

func TestServe_ReportsErrorsToBothSides(t *testing.T) {
	register := sparktest.RegisterApplication(sparktest.App{Name: "job", Driver: message.Address{Host: "driver", Port: 4500}})
	withToken := sparktest.RegisterApplication(sparktest.App{
		Driver: message.Address{Host: "driver", Port: 4500}, Env: map[string]string{"HEARTH_TOKEN": "t"},
	})
	otherScala := sparktest.CheckExistence(message.EndpointMaster)
	otherScala[bytes.Index(otherScala, []byte("CheckExistence"))+len("CheckExistence")]++ // its serialVersionUID
	for name, tc := range map[string]struct {
		input []byte
		want  string
	}{
		"unknown build":           {input: framed(frame.Request, otherScala), want: "unsupported Spark build"},
		"truncated registration":  {input: append(greeting(), framed(frame.OneWay, register[:len(register)/2])...), want: "Java"},
		"token in the properties": {input: append(greeting(), framed(frame.OneWay, withToken)...), want: "hearth spark properties"},
	} {
		if output, log := exchange(t, Config{}, tc.input); !strings.Contains(output, tc.want) || !strings.Contains(log, tc.want) {
			t.Errorf("%s: want %q in the output %q and in the log %q", name, tc.want, output, log)
		}
	}
}

func FuzzConnection(f *testing.F) {
	for _, name := range sparktest.Captures() {
		f.Add(append(greeting(), sparktest.Capture(name)...))
	}
	f.Fuzz(func(t *testing.T, input []byte) { exchange(t, Config{}, input) })
}

func TestTargetsOf_DefersOnlyTheExcess(t *testing.T) {
	targets := make([]message.Target, model.MaxProfiles+2)
	for id := range targets {
		targets[id] = message.Target{Profile: message.Profile{ID: id}, Total: 1}
	}
	targets[1].Total = 0
	const last = model.MaxProfiles + 1
	req, excess := targetsOf(targets, model.Profile{MemoryMiB: 512})
	if _, defined := req.Profiles[1]; defined || len(req.Profiles) != model.MaxProfiles-1 {
		t.Errorf("got %d profiles, the idle one among them: %t", len(req.Profiles), defined)
	}
	if len(excess) != 1 || excess[0] != last || req.Totals[last] != 0 || req.Totals[last-1] != 1 {
		t.Errorf("got excess %v and totals %d, %d; want [%d], 1, 0", excess, req.Totals[last-1], req.Totals[last], last)
	}
}

func TestServe_FloodIsSlowedDownButLosesNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 10_000 // their estimated cost is 3 s, of which 2 s are free
		one, _ := exchange(t, Config{}, greeting())
		began := time.Now()
		all, _ := exchange(t, Config{}, bytes.Repeat(greeting(), messages))
		if took := time.Since(began); took < 4*time.Second || len(all) != messages*len(one) {
			t.Errorf("got %d responses in %s, want %d in at least 4s", len(all)/len(one), took, messages)
		}
	})
}
