package masterd

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/connect"
)

// connectSubmitTimeout covers an election. After it, Spark's client retries.
const connectSubmitTimeout = 10 * time.Second

// ConnectConfig configures Spark Connect, which needs the Spark RPC port. The zero value turns it off.
type ConnectConfig struct {
	Port SparkPort
	// Servers applies to the servers that start while this master leads.
	Servers connect.Template
}

func (m *Master) openConnect() error {
	if !m.cfg.Spark.Connect.Port.Open {
		return nil
	}
	l, err := m.listen(m.cfg.Spark.Connect.Port.Number)
	if err == nil {
		m.connectLis = limit.Listen(l, limit.Port{
			Name: "Spark Connect", Conns: limit.OpenFiles() / connectShare, Timeout: connect.HandshakeTimeout, Observe: m.limited,
		})
	}
	return err
}

func (m *Master) closeConnect() error {
	if m.connectLis != nil {
		_ = m.connectLis.Close() // the proxy has usually closed it
	}
	return nil
}

// SparkConnectAddr is the advertised host:port for sc:// URLs, or empty if Spark Connect is off.
func (m *Master) SparkConnectAddr() string {
	if m.connectLis == nil {
		return ""
	}
	return m.cfg.advertised(m.connectLis)
}

// serveConnect runs the Spark Connect proxy until ctx is canceled.
func (m *Master) serveConnect(ctx context.Context) error {
	if m.connectLis == nil {
		<-ctx.Done()
		return nil
	}
	return connect.NewProxy(connect.Config{
		Listener: m.connectLis, TLS: cmp.Or(m.deps.HTTPTLS, tlsconf.Optional(m.deps.ServerTLS)), Cluster: connectCluster{m},
		Dial: m.deps.dial, StartTimeout: m.cfg.Spark.Connect.Servers.StartTimeout, Limited: m.limited, Log: m.log.Named("connect"),
	}).Run(ctx)
}

// connectSpec returns the driver of a user's Spark Connect server.
func (m *Master) connectSpec(user string, own map[string]string) (model.DriverSpec, error) {
	if m.connectLis == nil {
		return model.DriverSpec{}, fmt.Errorf("%w: Spark Connect is off on the leader at %s: set spark.connect_port on all masters",
			model.ErrInvalid, m.GRPCAddr())
	}
	return m.cfg.Spark.Connect.Servers.Spec(user, own, m.sparkSite())
}

func (m *Master) sparkSite() connect.Site {
	return connect.Site{Masters: m.sparkMasters(), Workers: m.sparkWorkers(), Settings: m.fsm.View().Settings()}
}

// connectCluster implements connect.Cluster with the local replica.
type connectCluster struct{ m *Master }

var errConnectNeedsToken = fmt.Errorf("%w: this cluster requires an access token: "+
	"connect to sc://HOST:PORT/;token=TOKEN, or set SPARK_CONNECT_AUTHENTICATE_TOKEN", model.ErrUnauthenticated)

func (c connectCluster) Authenticate(r *http.Request) (connect.Caller, error) {
	token := auth.BearerOfHTTP(r)
	if token == "" && c.m.sparkSecured() {
		return connect.Caller{}, errConnectNeedsToken
	}
	who, err := auth.AuthorizeHTTP(c.m.access, r, model.RoleSubmitter)
	return connect.Caller{User: who.Principal, Token: token, From: who.From, Share: limit.UserOf(who.Principal, who.Credential, who.Role)}, err
}

func (c connectCluster) Current(caller connect.Caller) model.DriverID {
	v := c.m.fsm.View()
	if s, ok := v.UserServer(caller.Owner()); ok {
		if d, ok := v.Driver(s.Driver); ok && d.State != model.DriverKilling {
			return d.ID
		}
	}
	return ""
}

func (c connectCluster) Properties(caller connect.Caller) map[string]string {
	if s, ok := c.m.fsm.View().UserServer(caller.Owner()); ok {
		return s.Properties
	}
	return nil
}

func (c connectCluster) Start(ctx context.Context, caller connect.Caller) (model.DriverID, error) {
	leader, err := c.m.localClient(caller.Token, caller.User)
	if err != nil {
		return "", err
	}
	defer func() { _ = leader.Close() }()
	ctx, cancel := context.WithTimeout(auth.WithOrigin(ctx, caller.From), connectSubmitTimeout)
	defer cancel()
	resp, err := leader.StartConnectServer(ctx, api.StartConnectServerRequest{})
	return resp.Driver, err
}

func (c connectCluster) CatchUp(ctx context.Context) error { return c.m.access.CatchUp(ctx) }

func (c connectCluster) Server(id model.DriverID) (s connect.Server) {
	v := c.m.fsm.View()
	d, ok := v.Driver(id)
	if !ok {
		return s
	}
	if failedOrKilled(d) {
		return connect.Server{Failure: cmp.Or(d.Reason, string(d.State))}
	}
	attempt, running := v.Attempt(d)
	worker, known := v.Worker(d.Worker)
	app := connectApp(v, id)
	since := func(tick int64) time.Duration { return time.Duration(c.m.node.ClusterTick()-tick) * time.Millisecond }
	switch {
	case d.State == model.DriverKilling || c.m.connectStranded(v, d) != "": // calls wait for its successor
		return s
	case d.State.Queued():
		return connect.Server{Age: since(d.WaitingSince())}
	case !running || !known || app != nil && app.ContextStopped: // likewise
		return s
	case app == nil || connect.AwaitsFirstExecutor(d, app):
		return connect.Server{Age: since(attempt.PlacedTick)}
	}
	// The host is the worker's, so that a user cannot point a master at another machine.
	host := model.SparkHost(worker.Offer.GRPCAddr)
	return connect.Server{
		Addr: host + ":" + strconv.Itoa(app.Spec.Spark.ConnectPort), Age: since(attempt.PlacedTick), Attempt: d.Ref(), Secret: attempt.Secret,
		OtherHosts: anyWorker(v, func(w *model.Worker) bool {
			return model.HasLabels(w, app.Spec.Require) && model.SparkHost(w.Offer.GRPCAddr) != host
		}),
	}
}

// connectApp returns the application that a server has registered, or nil.
func connectApp(v *fsm.View, id model.DriverID) (app *model.App) {
	v.DriverApps(id, func(a *model.App) bool {
		if a.Spec.Spark != nil && a.Spec.Spark.ConnectPort != 0 {
			app = a
		}
		return app == nil
	})
	return app
}

// failedOrKilled reports whether replacing d would hide a problem from its user. The loss of its worker is none.
func failedOrKilled(d *model.Driver) bool {
	lost := d.State == model.DriverError && d.ExitCode == model.ExitDriverLost
	if lost || strings.HasPrefix(d.Reason, connectRetired) {
		return false
	}
	return d.State == model.DriverKilling || d.State.Terminal() && d.State != model.DriverFinished
}

func (c connectCluster) Why(caller connect.Caller, id model.DriverID) string {
	why, _ := c.m.views.Why(c.m.fsm.View(), api.Reader{Principal: caller.User, Role: model.RoleSubmitter}, string(id)) // empty on error
	return why.Text
}
