package userserver

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/spark/connect"
)

const (
	// submitTimeout bounds a request to start a server. It covers an election. After it, Spark's client or
	// the waiting page retries.
	submitTimeout = 10 * time.Second
	// checkInterval is the time between two checks of all servers.
	checkInterval = time.Second
)

// Config holds one master's settings for user servers.
type Config struct {
	// ServesConnect and ServesHistory are set if this master starts servers of that kind.
	ServesConnect bool
	ServesHistory bool
	// Connect and History apply to the servers that start while this master leads.
	Connect connect.Template
	History connect.HistoryTemplate
	// ConnectNeedsToken rejects Spark Connect calls without an access token.
	ConnectNeedsToken bool
	// TLS is set if the cluster uses TLS.
	TLS bool
}

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	ClusterTick() int64
	ProposeAll(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error)
}

// Leader is the subset of *leader.Runner that this package uses.
type Leader interface {
	Leading() bool
	BlockedWorkers() func(model.WorkerID) bool
}

// Access authenticates callers against the local replica. *acl.Policy implements it.
type Access interface {
	auth.Policy
	// CheckCutOff fails while this master may have missed the revocation of who's access.
	CheckCutOff(who api.Reader) error
	// CatchUp waits until the local replica is as recent as the leader's.
	CatchUp(ctx context.Context) error
}

// Source reads records and logs on behalf of a user. *endpoint.WebSource implements it.
type Source interface {
	// SparkHistory returns the record of an application whose History Server who may start and use.
	SparkHistory(who api.Reader, app model.JobID) (*model.HistoryRecord, error)
	ReadLog(ctx context.Context, who api.Reader, req api.LogRequest, send func(api.LogChunk) error) error
}

// Deps holds the dependencies of a Manager. All are required.
type Deps struct {
	// Addr is this master's gRPC address. Calls to it are forwarded to the leader.
	Addr   string
	View   func() *fsm.View
	Node   Node
	Leader Leader
	Access Access
	Source Source
	// Why explains what a job is waiting for, like `hearth why`.
	Why func(v *fsm.View, who api.Reader, id string) (api.Why, error)
	// Site returns the part of the cluster's state that a server's spec depends on.
	Site func() connect.Site
	// Client returns a client that calls the leader with a user's token or, without one, unverified name.
	Client func(token model.Secret, user string) (*client.Client, error)
	// Conn returns a pooled connection, which has this master's own identity.
	Conn func(addr string) (*rpc.Conn, error)
	// Dial connects to a History Server.
	Dial rpc.DialFunc
	Log  hclog.Logger
}

// Manager finds, starts and retires user servers. It is safe for concurrent use. None of its own state is
// replicated: a new leader learns from the next heartbeats which servers are idle.
type Manager struct {
	cfg      Config
	deps     Deps
	activity activityTracker
	history  historyServers
}

// New returns a Manager. The caller runs WatchHistoryServers on every master, and Retire on the leader.
func New(cfg Config, deps Deps) *Manager { return &Manager{cfg: cfg, deps: deps} }

// msSince returns the milliseconds of cluster time that have passed since tick.
func (m *Manager) msSince(tick int64) int64 { return m.deps.Node.ClusterTick() - tick }

// serverDrivers returns the drivers of all user servers that are not being killed.
func serverDrivers(v *fsm.View) (drivers []*model.Job) {
	v.UserServers(func(s *model.UserServer) bool {
		if d, ok := v.Job(s.Driver); ok && !d.Killing {
			drivers = append(drivers, d)
		}
		return true
	})
	return drivers
}

// serverDriver returns the driver of the server with a model.HistoryServerKey, unless it is being killed.
func serverDriver(v *fsm.View, key string) (*model.Job, bool) {
	s, ok := v.UserServer(key)
	if !ok {
		return nil, false
	}
	d, ok := v.Job(s.Driver)
	if !ok || d.Killing {
		return nil, false
	}
	return d, true
}

func isHistoryServer(d *model.Job) bool { return d.HistoryOf != "" }

// failedOrKilled reports whether a server has stopped for a reason that its user must see, and so must not be
// replaced silently. A lost worker and a retirement by the leader are not such reasons.
func failedOrKilled(d *model.Job) bool {
	lostWorker := d.Errored && d.ExitCode == model.ExitDriverLost
	retired := strings.HasPrefix(d.Reason, retiredPrefix)
	if lostWorker || retired || d.State == model.JobFinished {
		return false
	}
	return d.Stopped()
}

// anyWorker reports whether a worker that is neither DEAD nor LEFT matches.
func anyWorker(v *fsm.View, match func(*model.Worker) bool) (found bool) {
	v.Workers(func(w *model.Worker) bool {
		found = !w.State.Gone() && match(w)
		return !found
	})
	return found
}

// offered reports whether a worker in service has the labels.
func offered(v *fsm.View, labels map[string]string) bool {
	return anyWorker(v, func(w *model.Worker) bool { return w.Drain == nil && model.HasLabels(w, labels) })
}
