//go:build linux

package testcluster

import (
	"context"
	"errors"
	"fmt"
	randv2 "math/rand/v2"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor/taskapp"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// callTimeout is longer than any failover.
const callTimeout = time.Minute

// Client returns a client on the host "client" that uses the given masters, or all masters if none
// are given.
func (c *Cluster) Client(masters ...*Master) *client.Client {
	c.t.Helper()
	return c.ClientOn("client", masters...)
}

// ClientOn is Client on another host.
func (c *Cluster) ClientOn(host string, masters ...*Master) *client.Client {
	c.t.Helper()
	return c.ClientAs("", host, masters...)
}

// ClientAs is ClientOn for a named user.
func (c *Cluster) ClientAs(user, host string, masters ...*Master) *client.Client {
	c.t.Helper()
	var addrs []string
	for _, m := range masters {
		addrs = append(addrs, fmt.Sprintf("%s:%d", c.Addr(m.Host), masterGRPC))
	}
	for i := 0; len(masters) == 0 && i < c.Expect; i++ {
		addrs = append(addrs, fmt.Sprintf("%s:%d", c.Addr(fmt.Sprintf("m%d", i+1)), masterGRPC))
	}
	cl, err := client.New(client.Config{
		Masters: addrs, Dialer: c.Net.Host(host).Dial, Principal: user,
		Rand: randv2.New(randv2.NewPCG(c.Rand.Uint64(), c.Rand.Uint64())), //nolint:gosec // replayable on purpose
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.clients = append(c.clients, cl)
	return cl
}

// Dial returns a connection from host to m. Unlike a client, it neither retries nor follows redirects.
func (c *Cluster) Dial(host string, m *Master) *rpc.Conn {
	c.t.Helper()
	conn, err := rpc.Dial(m.GRPCAddr(), rpc.DialConfig{Dial: c.Net.Host(host).Dial})
	if err != nil {
		c.t.Fatal(err)
	}
	c.conns = append(c.conns, conn)
	return conn
}

// Submit registers an application, which must succeed, and returns its id.
func (c *Cluster) Submit(spec model.JobSpec) model.JobID {
	c.t.Helper()
	return c.SubmitWithin(callTimeout, spec)
}

// SubmitWithin is Submit with a time limit, through the given masters or all masters.
func (c *Cluster) SubmitWithin(limit time.Duration, spec model.JobSpec, through ...*Master) model.JobID {
	c.t.Helper()
	app, err := c.TrySubmit(c.Client(through...), spec, limit)
	if err != nil {
		c.t.Fatalf("submit %s within %s: %v", spec.Name, limit, err)
	}
	return app
}

// TrySubmit registers an application and records the result for Check. Application names must be
// unique. It is safe for concurrent use.
func (c *Cluster) TrySubmit(cl *client.Client, spec model.JobSpec, limit time.Duration) (model.JobID, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	id := cl.NewRequestID()
	reply, err := cl.SubmitJobWithID(ctx, id, spec)
	c.history.submitted(submission{name: spec.Name, request: id, app: reply.Job, err: err})
	return reply.Job, err
}

// Kill kills an application and fails the test on error.
func (c *Cluster) Kill(app model.JobID) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if err := c.Client().KillJob(ctx, app, "test"); err != nil {
		c.t.Fatalf("kill %s: %v", app, err)
	}
}

// Driver is the driver of a task application, running on its own host.
type Driver struct {
	*taskapp.Driver
	Host string

	proc *process
}

// StartDriver starts a driver with n executors of one core and waits until its application is registered.
func (c *Cluster) StartDriver(name string, n int) *Driver {
	c.t.Helper()
	return c.StartDriverWith(model.JobSpec{
		Name: name, CoresMax: n, Executors: model.TargetUnlimited, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
	})
}

// StartDriverWith is like StartDriver for any task application.
func (c *Cluster) StartDriverWith(spec model.JobSpec) *Driver {
	c.t.Helper()
	name, host := spec.Name, fmt.Sprintf("d%d", len(c.drivers)+1)
	d, err := taskapp.New(taskapp.Config{
		Client: c.ClientOn(host), Spec: spec, Listen: c.Addr(host) + ":0", ListenOn: c.Net.Host(host).Listen,
		Logger: c.log.Named(host),
	})
	if err != nil {
		c.t.Fatalf("driver %s: %v", name, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	dr := &Driver{Driver: d, Host: host}
	dr.proc = begin(host, cancel, func() error { return d.Run(ctx) })
	c.drivers = append(c.drivers, dr)
	c.Until("driver "+name+" is registered", callTimeout, func() error {
		if d.App() == "" {
			return errors.New("no application yet")
		}
		return nil
	})
	return dr
}

// Ended reports whether the driver has exited.
func (d *Driver) Ended() bool { return d.proc.ended() }

// Do runs one task and waits for its result.
func (c *Cluster) Do(d *Driver, limit time.Duration, argv ...string) tasksched.Result {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	id, err := d.Submit(ctx, tasksched.Task{Argv: argv})
	if err != nil {
		c.t.Fatalf("submit a task to %s: %v", d.Host, err)
	}
	select {
	case r, ok := <-d.Results():
		if !ok || r.ID != id {
			c.t.Fatalf("result %+v, want that of task %d", r, id)
		}
		return r
	case <-ctx.Done():
		c.t.Fatalf("task %d has no result after %s", id, limit)
	}
	return tasksched.Result{}
}
