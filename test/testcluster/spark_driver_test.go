//go:build linux

package testcluster_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/gateway"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

const sparkDriverPort = 4500

// sparkDriver behaves like Spark's StandaloneAppClient: it registers with all its masters, sends
// requests on the connection of the master that announced itself last, and never reconnects.
type sparkDriver struct {
	t       *testing.T
	c       *testcluster.Cluster
	host    *simnet.Host
	addr    message.Address
	release string
	config  []byte // the response to RetrieveSparkAppConfig
	lis     net.Listener
	replies chan frame.Frame
	readers sync.WaitGroup

	mu       sync.Mutex
	conns    []net.Conn
	master   net.Conn
	id       string
	removed  bool // its AppClient endpoint has stopped
	closed   bool
	received []sparktest.Message
	log      string // the failures that belong to no request
	// firstExit is when the first update with an exit code arrived.
	firstExit time.Time
}

// startSparkDriver registers an application from the host "driver". The caller must call close.
func startSparkDriver(t *testing.T, c *testcluster.Cluster, app sparktest.App, masters ...*testcluster.Master) *sparkDriver {
	t.Helper()
	return startSparkDriverOn(t, c, "driver", app, masters...)
}

func startSparkDriverOn(t *testing.T, c *testcluster.Cluster, host string, app sparktest.App, masters ...*testcluster.Master) *sparkDriver {
	t.Helper()
	d := &sparkDriver{
		t: t, c: c, host: c.Net.Host(host), replies: make(chan frame.Frame, 16), release: app.Release,
		config: sparktest.SparkAppConfig(app),
		addr:   message.Address{Host: c.Addr(host), Port: sparkDriverPort},
	}
	var err error
	if d.lis, err = d.host.Listen(d.addr.String()); err != nil {
		t.Fatal(err)
	}
	d.readers.Go(func() {
		for nc, err := d.lis.Accept(); err == nil; nc, err = d.lis.Accept() {
			if app.Secret == "" {
				d.serve(nc)
			} else if plain, _, err := auth.Accept(nc, auth.Config{Secret: app.Secret}); err == nil {
				d.serve(plain)
			} else {
				_ = nc.Close()
			}
		}
	})
	app.Driver = d.addr
	if app.Profile.MemoryMiB == 0 {
		app.Profile = message.Profile{Cores: 1, MemoryMiB: 64}
	}
	for _, m := range masters {
		nc, err := dialSpark(d.host, m, app.Secret)
		if err != nil {
			t.Fatal(err)
		}
		d.serve(nc)
		d.ask(nc, message.EndpointVerifier, sparktest.CheckExistence(message.EndpointMaster))
		d.write(nc, frame.OneWay, message.EndpointMaster, sparktest.RegisterApplication(app))
	}
	return d
}

// dialSpark connects to a master's Spark port, and authenticates unless secret is empty.
func dialSpark(from *simnet.Host, m *testcluster.Master, secret string) (net.Conn, error) {
	nc, err := from.DialTimeout(m.SparkAddr(), time.Second)
	if err != nil || secret == "" {
		return nc, err
	}
	plain, err := auth.Connect(nc, auth.Config{Secret: secret}, auth.SASL)
	if err != nil {
		_ = nc.Close()
	}
	return plain, err
}

func (d *sparkDriver) serve(nc net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		_ = nc.Close()
		return
	}
	d.conns = append(d.conns, nc)
	d.readers.Go(func() {
		for f, err := frame.Read(nc, 1<<20); err == nil; f, err = frame.Read(nc, 1<<20) {
			d.receive(nc, f)
		}
	})
}

func (d *sparkDriver) receive(nc net.Conn, f frame.Frame) {
	if f.Type == frame.Failure && f.ID != 0 {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.log += string(f.Body) + "\n"
		return
	}
	if f.Type == frame.Response || f.Type == frame.Failure {
		d.replies <- f
		return
	}
	env, err := message.ParseEnvelope(f.Body)
	m, parseErr := sparktest.Parse(env.Content)
	if err := errors.Join(err, parseErr); err != nil {
		d.t.Errorf("message from a master: %v", err)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if f.Type == frame.Request && m.Fields["name"] == message.EndpointVerifier {
		_ = frame.Write(nc, sparktest.Verify(d.release, env.Content))
		return
	}
	if env.Endpoint == message.EndpointScheduler {
		_ = frame.Write(nc, frame.Frame{Type: frame.Response, ID: f.ID, Body: d.config})
		return
	}
	if f.Type == frame.Request {
		_ = frame.Write(nc, frame.Frame{Type: frame.Response, ID: f.ID, Body: message.Boolean(!d.removed)})
		return
	}
	d.received = append(d.received, m)
	switch m.Class {
	case "RegisteredApplication":
		d.master, d.id = nc, fmt.Sprint(m.Fields["appId"])
	case "MasterChanged":
		d.master = nc
		d.write(nc, frame.OneWay, message.EndpointMaster, sparktest.MasterChangeAcknowledged(d.id))
	case "ExecutorUpdated":
		if m.Fields["exitStatus"] != nil && d.firstExit.IsZero() {
			d.firstExit = time.Now()
		}
	case "ApplicationRemoved":
		d.removed = true
	}
}

// write ignores errors, like Spark: the master may have died.
func (d *sparkDriver) write(nc net.Conn, typ frame.Type, endpoint string, content []byte) {
	env := message.Envelope{Sender: d.addr, Receiver: gateway.AddressOf(nc.RemoteAddr().String()), Endpoint: endpoint, Content: content}
	_ = frame.Write(nc, frame.Frame{Type: typ, Body: env.Marshal()})
}

func (d *sparkDriver) ask(nc net.Conn, endpoint string, content []byte) bool {
	d.t.Helper()
	d.write(nc, frame.Request, endpoint, content)
	select {
	case f := <-d.replies:
		reply, err := message.Decode(f.Body)
		if f.Type == frame.Failure || err != nil {
			d.t.Fatalf("got response %q, want a Boolean", f.Body)
		}
		return reply == true
	case <-time.After(2 * time.Minute):
		d.t.Fatal("the master did not respond")
		return false
	}
}

// askMaster sends a request to the current master.
func (d *sparkDriver) askMaster(content []byte) bool {
	d.t.Helper()
	return d.ask(d.masterConn(), message.EndpointMaster, content)
}

func (d *sparkDriver) masterConn() net.Conn {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.master
}

// primary returns the master that the driver talks to.
func (d *sparkDriver) primary() *testcluster.Master {
	ip := gateway.AddressOf(d.masterConn().RemoteAddr().String()).Host
	masters := d.c.Masters()
	return masters[slices.IndexFunc(masters, func(m *testcluster.Master) bool { return d.c.Addr(m.Host) == ip })]
}

// matching returns the received messages of a class whose fields equal the name-value pairs.
func (d *sparkDriver) matching(class string, fields ...any) []sparktest.Message {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.received), func(m sparktest.Message) bool {
		for pair := range slices.Chunk(fields, 2) {
			if m.Fields[fmt.Sprint(pair[0])] != pair[1] {
				return true
			}
		}
		return m.Class != class
	})
}

// await waits for a matching message.
func (d *sparkDriver) await(limit time.Duration, class string, fields ...any) (m sparktest.Message) {
	d.t.Helper()
	d.c.Until(fmt.Sprint("the driver receives ", class, fields), limit, func() error {
		if got := d.matching(class, fields...); len(got) > 0 {
			m = got[0]
			return nil
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		return fmt.Errorf("it has received %v", d.received)
	})
	return m
}

func (d *sparkDriver) awaitApp(limit time.Duration) model.JobID {
	d.t.Helper()
	return model.JobID(fmt.Sprint(d.await(limit, "RegisteredApplication").Fields["appId"]))
}

// stop is SparkContext.stop.
func (d *sparkDriver) stop(app model.JobID) {
	d.write(d.masterConn(), frame.OneWay, message.EndpointMaster, sparktest.UnregisterApplication(string(app)))
	d.close()
}

// close is the exit of the driver's process. It is idempotent.
func (d *sparkDriver) close() {
	_ = d.lis.Close()
	d.mu.Lock()
	d.closed = true
	for _, nc := range d.conns {
		_ = nc.Close()
	}
	d.mu.Unlock()
	d.readers.Wait()
}
