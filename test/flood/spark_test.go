//go:build linux

package flood

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/gateway"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// restEntries has an entry for each action of Spark's REST API.
func restEntries() []entry {
	plain := func(*user) any { return &httpRequest{} }
	driver := func(u *user) any { return &httpRequest{ID: u.driver()} }
	return overHTTP(sendREST, []entry{
		{name: "POST submissions/create", kind: submits, only: `(Args|Properties)\[(empty)?\]`, request: func(u *user) any {
			return &httpRequest{Body: &restSubmission{
				Action: "CreateSubmissionRequest", Resource: "file:/etl.jar", MainClass: u.c.unique(),
				Properties: map[string]string{"spark.a" + serial: "1"},
			}}
		}},
		{name: "GET submissions/status", kind: reads, logs: "a barrier", request: driver},
		{name: "POST submissions/kill", kind: changes, request: driver},
		{name: "POST submissions/killall", kind: forbidden, request: plain},
		{name: "POST submissions/clear", kind: findsNothing, request: plain},
		{name: "GET submissions/readyz", kind: reads, request: plain},
	})
}

type restSubmission struct {
	Action     string            `json:"action"`
	Resource   string            `json:"appResource"`
	MainClass  string            `json:"mainClass"`
	Args       []string          `json:"appArgs"`
	Properties map[string]string `json:"sparkProperties"`
	Env        map[string]string `json:"environmentVariables"`
}

func sendREST(c *cluster, name string, request any) (int, error) {
	pattern := strings.Replace(name, " ", " /v1/", 1) + "/{id}"
	body, err := c.fetch("https://"+c.master.SparkRESTAddr(), pattern, request.(*httpRequest))
	if err == nil && bytes.Contains(body, []byte(`"success" : false`)) {
		err = fmt.Errorf("%.300s", body)
	}
	return len(body), err
}

// sparkEntries has an entry for each message that the gateway handles.
func sparkEntries() []entry {
	return sentBy(sendSpark, []entry{
		{name: "CheckExistence", kind: reads, request: func(*user) any { return &struct{ Endpoint string }{message.EndpointMaster} }},
		{name: "RegisterApplication", kind: submits, only: "Name|Env|Args", request: func(u *user) any {
			return &registration{Name: u.c.unique()}
		}},
		{name: "RequestExecutors", kind: changes, request: func(u *user) any {
			return &executorsRequest{App: u.sparkApp(), Profiles: map[int]*message.Profile{1: {Cores: 1, MemoryMiB: 1024}}}
		}},
		{name: "KillExecutors", kind: changes, request: func(u *user) any {
			return &message.KillExecutors{App: u.sparkApp(), Executors: []string{serial}}
		}},
		{name: "UnregisterApplication", kind: changes, request: func(u *user) any { return &message.UnregisterApplication{App: u.sparkApp()} }},
		{name: "MasterChangeAcknowledged", kind: reads, request: func(u *user) any { return &message.MasterChangeAcknowledged{App: u.app()} }},
		{name: "RequestSubmitDriver", kind: submits, only: `(Args|JavaOpts)\[(empty)?\]`, request: func(u *user) any {
			return &message.RequestSubmitDriver{JarURL: "file:/etl.jar", Cores: 1, MemoryMiB: 1024, Command: message.Command{
				Args: []string{"", "", u.c.unique(), "argument"}, JavaOpts: []string{"-Dspark.app.submitTime=1", "-Dspark.a" + serial + "=1"},
			}}
		}},
		{name: "RequestDriverStatus", kind: reads, logs: "a barrier", request: func(u *user) any {
			return &message.RequestDriverStatus{Driver: u.driver()}
		}},
		{name: "RequestKillDriver", kind: changes, request: func(u *user) any { return &message.RequestKillDriver{Driver: u.driver()} }},
	})
}

// registration is the part of a RegisterApplication that sparktest can set.
type registration struct {
	Name           string
	Env            map[string]string
	Args, JavaOpts []string
	Profile        message.Profile
}

// executorsRequest is a RequestExecutors for one executor of each profile.
type executorsRequest struct {
	App      string
	Profiles map[int]*message.Profile
}

// casesIn returns the first group of each match of pattern in a source file. The REST API and the gateway
// dispatch with a switch statement, so their tables exist only there.
func casesIn(t *testing.T, path, pattern string) (names []string) {
	t.Helper()
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(source, -1) {
		names = append(names, string(match[1]))
	}
	return names
}

func restActions(t *testing.T) []string {
	t.Helper()
	return casesIn(t, "../../spark/rest/handler.go", `"([A-Z]+ \w+/\w+)"`)
}

func sparkMessages(t *testing.T) []string {
	t.Helper()
	return casesIn(t, "../../spark/gateway/serve.go", `(?:case|,) message\.(\w+)[:,]`)
}

// sendSpark sends a message on the connection of Bob's latest Spark application, or on a new one.
func sendSpark(c *cluster, _ string, request any) (int, error) {
	var content []byte
	switch m := request.(type) {
	case *registration:
		_, size, err := c.bob.dialSpark().register(m)
		return size, err
	case *executorsRequest:
		var targets []message.Target
		for id, profile := range m.Profiles {
			targets = append(targets, message.Target{Profile: *profile, Total: 1})
			targets[len(targets)-1].Profile.ID = id
		}
		content = sparktest.RequestExecutors(m.App, targets...)
	case *message.KillExecutors:
		content = sparktest.KillExecutors(m.App, m.Executors...)
	case *message.UnregisterApplication:
		content = sparktest.UnregisterApplication(m.App)
	case *message.MasterChangeAcknowledged:
		content = sparktest.MasterChangeAcknowledged(m.App)
	case *message.RequestSubmitDriver:
		content = sparktest.RequestSubmitDriver(*m)
	case *message.RequestDriverStatus:
		content = sparktest.RequestDriverStatus(m.Driver)
	case *message.RequestKillDriver:
		content = sparktest.RequestKillDriver(m.Driver)
	case *struct{ Endpoint string }:
		content = sparktest.CheckExistence(m.Endpoint)
	}
	if len(c.drivers) == 0 || c.drivers[len(c.drivers)-1].user != c.bob {
		c.bob.dialSpark()
	}
	conn := c.drivers[len(c.drivers)-1]
	conn.write(frame.Request, content)
	_, size, err := conn.await()
	if errors.Is(err, net.ErrClosed) {
		c.closeDrivers()
	}
	return size, err
}

// sparkApp registers an application as Spark's driver does.
func (u *user) sparkApp() string {
	app, _, _ := u.dialSpark().register(&registration{Name: u.c.unique()}) // see user
	return app
}

// requestID is the ID of every request, because only one is in flight.
const requestID = 1

// sparkConn is a driver's connection to the gateway.
type sparkConn struct {
	net.Conn
	user *user
	addr message.Address
	// results has the contents of responses and of the messages that end a registration, and failures.
	results chan frame.Frame
	closed  chan struct{}
}

func (u *user) dialSpark() *sparkConn {
	c := u.c
	nc, err := c.dial(c.t.Context(), c.master.SparkAddr())
	c.must(err)
	nc, err = auth.Connect(nc, auth.Config{Secret: u.sparkSecret}, auth.SASL)
	c.must(err)
	s := &sparkConn{
		Conn: nc, user: u, addr: message.Address{Host: c.Addr("client"), Port: 4500 + len(c.drivers)},
		results: make(chan frame.Frame, 8), closed: make(chan struct{}),
	}
	c.drivers = append(c.drivers, s)
	go s.read()
	s.write(frame.Request, sparktest.CheckExistence(message.EndpointMaster))
	_, _, _ = s.await() // if the gateway refuses the connection, the next message fails too
	return s
}

func (c *cluster) closeDrivers() {
	for _, s := range c.drivers {
		_ = s.Close()
		<-s.closed
	}
	c.drivers = nil
}

func (s *sparkConn) write(typ frame.Type, content []byte) {
	env := message.Envelope{Sender: s.addr, Receiver: gateway.AddressOf(s.RemoteAddr().String()), Endpoint: message.EndpointMaster, Content: content}
	_ = frame.Write(s, frame.Frame{Type: typ, ID: requestID, Body: env.Marshal()}) // await reports it
}

// read responds to the gateway's requests as a running driver does.
func (s *sparkConn) read() {
	defer close(s.closed)
	for {
		f, err := frame.Read(s, 4*maxResponseBytes)
		if err != nil {
			return
		}
		if f.Type == frame.Failure && f.ID != requestID { // a warning for the driver's log
			continue
		}
		if f.Type == frame.Response || f.Type == frame.Failure {
			s.results <- f
			continue
		}
		env, _ := message.ParseEnvelope(f.Body) // other tests check the gateway's encoding
		m, _ := sparktest.Parse(env.Content)
		switch {
		case m.Class == "RegisteredApplication", m.Class == "ApplicationRemoved":
			s.results <- frame.Frame{Type: frame.OneWay, Body: env.Content}
		case f.Type != frame.Request:
		case m.Fields["name"] == message.EndpointVerifier:
			_ = frame.Write(s, sparktest.Verify("", env.Content))
		case env.Endpoint == message.EndpointScheduler:
			_ = frame.Write(s, frame.Frame{Type: frame.Response, ID: f.ID, Body: sparktest.SparkAppConfig(sparktest.App{})})
		default:
			_ = frame.Write(s, frame.Frame{Type: frame.Response, ID: f.ID, Body: message.Boolean(true)})
		}
	}
}

func (s *sparkConn) register(r *registration) (app string, size int, err error) {
	s.write(frame.OneWay, sparktest.RegisterApplication(sparktest.App{
		Name: r.Name, Driver: s.addr, Env: r.Env, Args: r.Args, JavaOpts: r.JavaOpts, Profile: r.Profile,
	}))
	m, size, err := s.await()
	app, _ = m.Fields["appId"].(string)
	return app, size, err
}

// await returns the next result. Spark has several ways to say no, and each is an error.
func (s *sparkConn) await() (m sparktest.Message, size int, err error) {
	var f frame.Frame
	select {
	case f = <-s.results:
	case <-s.closed:
		return m, 0, net.ErrClosed
	case <-time.After(callTimeout):
		s.user.c.t.Fatal("the gateway does not respond")
	}
	if f.Type == frame.Failure {
		return m, len(f.Body), fmt.Errorf("%.300s", f.Body)
	}
	m, _ = sparktest.Parse(f.Body) // a one-way message has an empty response
	refused := m.Class == "ApplicationRemoved" || m.Fields["value"] == false || m.Fields["success"] == false || m.Fields["found"] == false
	if refused {
		return m, len(f.Body), fmt.Errorf("%.300s", fmt.Sprint(m))
	}
	return m, len(f.Body), nil
}
