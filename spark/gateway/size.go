package gateway

import (
	"cmp"
	"context"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// configTimeout is how long a registration waits for the driver's properties. The driver repeats it after 20 s.
const configTimeout = 10 * time.Second

// withSize returns spec with the default size for its executors, as far as the driver on c has chosen none.
// Masters can get different results, so the size is not part of the registration's identity.
func (g *Gateway) withSize(
	ctx context.Context, c *conn, m message.RegisterApplication, spec model.JobSpec, attempt string,
) model.JobSpec {
	// If the switch came after `hearth spark properties` had chosen the cores, they still need their heap.
	isStock := sparkconf.HasStockVar(spec.Command.Env) && m.Command.Env[sizing.Variable] == ""
	if !g.cfg.ChoosesSize() || isStock {
		return spec
	}
	site := g.cfg.Site(model.Tenant{Queue: spec.QueueName(), User: g.tenantUser(ctx, c, spec, attempt)})
	want := sizing.Request{
		Size:     sizing.Size{Cores: spec.Profile.Cores, HeapMiB: spec.Profile.HeapMiB()},
		CoresMax: spec.CoresMax, MinExecutors: spec.MinExecutors, TaskCores: m.TaskCores,
		Resources: spec.Profile.Resources, Require: spec.Require,
	}
	ownAttempt := cmp.Or(model.SparkCredential(c.token()), attempt)
	if ref, err := model.ParseExecutorRef(ownAttempt); err == nil {
		if driver, ok := g.cfg.App(ref.Job); ok {
			want.Driver, want.DriverRuns = driver.Spec.Profile.Amount(driver.Spec.Profile.Cores), true
		}
	}
	want.OverheadMiB = func(heapMiB int64) int64 {
		p, err := defaultProfile(m, heapMiB)
		if err != nil { // specOf has accepted the properties, so the heap is too large
			return model.MaxMemoryMiB
		}
		return p.Overhead.MiB()
	}
	if want.HeapMiB == defaultMemoryMiB && c.lacksProperty(ctx, sizing.MemoryProperty) {
		want.HeapMiB = 0
	}
	earlier, _ := sizing.ParseDefaults(m.Command.Env[sizing.Variable]) // specOf has checked it
	dynamic := m.InitialExecutors >= 0
	want.OnePerTask = dynamic && want.Cores == 0
	earlier.Dynamic = earlier.Dynamic && dynamic // the program may have turned it off
	size, defaults := site.Revise(want, earlier)
	defaults.Dynamic = earlier.Dynamic
	profile, err := defaultProfile(m, size.HeapMiB)
	if err != nil {
		return spec
	}
	profile.Cores = size.Cores
	profile = site.MakeElastic(want, profile, defaults)
	spec = spec.Clone()
	spec.Profile, spec.Spark.Sizing = profile, defaults.Describe(profile)
	if defaults.Dynamic && spec.MinExecutors > 1 {
		spec.Spark.Sizing += "; to start with a whole gang, set " + sizing.DynamicProperty + "=false"
	}
	if defaults.Dynamic && !takesParallelism(spec) {
		spec.Spark.Sizing += missingPluginHint
	}
	return spec
}

// tenantUser returns the user whose limits apply to a registration. The leader verifies the credential again.
func (g *Gateway) tenantUser(ctx context.Context, c *conn, spec model.JobSpec, attempt string) string {
	token, err := g.registrant(ctx, c, attempt)
	if err != nil || token == "" {
		return spec.User
	}
	user, _ := g.cfg.Secrets.SparkUser(ctx, token) // empty after an error
	return cmp.Or(user, spec.User)
}

// lacksProperty reports whether the driver on c is known not to have a property. A registration cannot tell
// spark.executor.memory=1g from Spark's default, so this asks for the properties as an executor would.
func (c *conn) lacksProperty(ctx context.Context, name string) bool {
	c.calling.Lock()
	defer c.calling.Unlock()
	ctx, cancel := context.WithTimeout(ctx, configTimeout)
	defer cancel()
	p := c.state()
	c.expectsLongReply.Store(true)
	env := message.Envelope{
		Receiver: p.addr, Endpoint: message.EndpointScheduler, Content: p.dialect.RetrieveSparkAppConfig(),
	}
	reply, err := roundTrip(ctx, c, c.replies, frame.Frame{Type: frame.Request, Body: env.Marshal()})
	c.expectsLongReply.Store(false)
	return err == nil && reply.Type == frame.Response && message.ConfigLacks(reply.Body, name)
}

// sizeHint tells a client-mode driver what was chosen. Cluster mode has done so at submission.
func (l *link) sizeHint() string {
	if model.IsDriver(model.JobID(l.credential)) {
		return ""
	}
	return l.spec.Spark.Sizing
}

// storedProfile returns the application's default profile as the leader has it. The link's own copy may differ
// if another master's registration came first.
func (l *link) storedProfile() model.Profile {
	if a, ok := l.g.cfg.App(l.id); ok {
		return a.Spec.Profile
	}
	return l.spec.Profile
}
