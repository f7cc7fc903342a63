package taskapp

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor/taskapp/dynalloc"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Default timeouts.
const (
	// DefaultSuspectAfter is the time without a message after which an executor gets no new tasks.
	DefaultSuspectAfter = 10 * time.Second
	// DefaultExecutorTimeout is the time without a message after which an executor is lost.
	DefaultExecutorTimeout = 60 * time.Second
	// DefaultAnnounceWait is how long a connecting executor may wait for the leader to announce it.
	// Only time with a leader session counts, so a master outage does not cause a rejection.
	DefaultAnnounceWait = 15 * time.Second
	// DefaultIdleTimeout is how long an idle executor is kept under Config.OnDemand.
	DefaultIdleTimeout = 3 * time.Second
)

// Config configures a Driver. Client and Spec are required.
type Config struct {
	// Client is the connection to the masters. The driver does not close it.
	Client *client.Client
	// Spec is the application to register. The driver sets Kind, DriverAddr and DriverCert.
	Spec model.JobSpec
	// Listen is the host:port on which to accept executors. The default is 127.0.0.1:0.
	Listen string
	// Advertise is the host that executors dial. It defaults to the host of Listen and is required
	// if that is a wildcard.
	Advertise string
	// ListenOn, if set, replaces the TCP listener. Tests use it for a simulated network.
	ListenOn func(addr string) (net.Listener, error)
	// CoresPerTask is the number of cores each task occupies, 1 by default. An executor has
	// cores/CoresPerTask slots, rounded down.
	CoresPerTask int
	// OnDemand requests the executors that the tasks need and releases idle ones. It overrides
	// Spec.Executors.
	OnDemand bool
	// MaxRunning limits concurrent tasks across all executors. Zero means no limit.
	MaxRunning int
	// NoPrefetch sends a task only when a slot is free, so a task cancelled before then never
	// starts. By default short tasks are queued on the executors.
	NoPrefetch bool
	// AtMostOnce fails the tasks of a lost executor instead of running them again. It implies NoPrefetch, because the
	// driver cannot tell whether a prefetched task has started.
	AtMostOnce bool
	// Pause, if set, selects results that the consumer must see before another task is dispatched.
	// They are delivered with Paused set, and each requires one call to Resume. Pause runs on the
	// scheduler's goroutine, may be called twice for a result and must not block.
	Pause func(*wire.TaskResult) bool
	// Zero selects DefaultSuspectAfter, DefaultExecutorTimeout, DefaultAnnounceWait and
	// DefaultIdleTimeout, which describe these timeouts.
	SuspectAfter    time.Duration
	ExecutorTimeout time.Duration
	AnnounceWait    time.Duration
	IdleTimeout     time.Duration
	// Spill opens a destination for output that is too long to fit in a result. The driver writes
	// the entire stream to it before acknowledging the result, then passes ownership to the
	// consumer. Spill is called concurrently, and again for the same task if the executor
	// reconnects or is lost; the driver closes writers that it does not deliver. If Spill is nil,
	// long output is truncated.
	Spill func(tasksched.Spill) (io.WriteCloser, error)
	// Observer, if set, receives events on the scheduler's goroutine. It must not block or call the
	// driver.
	Observer func(tasksched.Event)
	Logger   hclog.Logger // nil disables logging

	plain bool // disables TLS; for tests
}

// prepare validates c and fills in defaults. Errors wrap model.ErrInvalid.
func (c *Config) prepare() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+format, append([]any{model.ErrInvalid}, args...)...))
	}
	if c.Client == nil {
		bad("client is required")
	}
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:0")
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		bad("listen address %q: want host:port", c.Listen)
	}
	if c.Advertise == "" {
		if host == "" || net.ParseIP(host).IsUnspecified() {
			bad("listen address %q: a wildcard address requires an advertise host", c.Listen)
		}
		c.Advertise = host
	}
	if c.CoresPerTask < 0 || c.MaxRunning < 0 {
		bad("CoresPerTask (%d) and MaxRunning (%d) must not be negative", c.CoresPerTask, c.MaxRunning)
	}
	c.CoresPerTask = cmp.Or(c.CoresPerTask, 1)
	orDefault := func(d *time.Duration, to time.Duration) {
		if *d <= 0 {
			*d = to
		}
	}
	orDefault(&c.SuspectAfter, DefaultSuspectAfter)
	orDefault(&c.ExecutorTimeout, DefaultExecutorTimeout)
	orDefault(&c.AnnounceWait, DefaultAnnounceWait)
	orDefault(&c.IdleTimeout, DefaultIdleTimeout)
	if c.Observer == nil {
		c.Observer = func(tasksched.Event) {}
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	c.Spec = c.Spec.Clone()
	c.Spec.Kind = model.KindTasks
	if c.OnDemand {
		c.Spec.Executors = dynalloc.InitialTarget(c.Spec.MinExecutors)
	}
	checked := c.Spec
	checked.DriverAddr = net.JoinHostPort(c.Advertise, "0")
	if err := checked.Validate(); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
