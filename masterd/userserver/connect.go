package userserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/connect"
)

// ConnectSpec returns the driver of a user's Spark Connect server, given the user's own Spark properties.
// The error wraps model.ErrInvalid if Spark Connect is off.
func (m *Manager) ConnectSpec(user string, properties map[string]string) (model.JobSpec, error) {
	if !m.cfg.ServesConnect {
		return model.JobSpec{}, fmt.Errorf("%w: Spark Connect is off on the leader at %s: "+
			"set spark.connect_port on all masters", model.ErrInvalid, m.deps.Addr)
	}
	return m.cfg.Connect.Spec(user, properties, m.deps.Site())
}

// ConnectCluster returns the cluster as this master's Spark Connect proxy needs to see it.
func (m *Manager) ConnectCluster() connect.Cluster { return connectCluster{m} }

// connectCluster implements connect.Cluster with the local replica.
type connectCluster struct{ *Manager }

var errConnectNeedsToken = fmt.Errorf("%w: this cluster requires an access token: "+
	"connect to sc://HOST:PORT/;token=TOKEN, or set SPARK_CONNECT_AUTHENTICATE_TOKEN", model.ErrUnauthenticated)

func (c connectCluster) Authenticate(r *http.Request) (connect.Caller, error) {
	token := auth.BearerOfHTTP(r)
	if token == "" && c.cfg.ConnectNeedsToken {
		return connect.Caller{}, errConnectNeedsToken
	}
	who, err := auth.AuthorizeHTTP(c.deps.Access, r, model.RoleSubmitter)
	if token != "" && errors.Is(err, model.ErrUnauthenticated) { // getOrCreate() reuses a session and its token
		err = fmt.Errorf("%w. If you have a new login, call spark.stop() and connect again, "+
			"unless the session is from hearth_spark.connect(), which uses the new token by itself", err)
	}
	if err == nil {
		err = c.deps.Access.CheckCutOff(who.Reader())
	}
	return connect.Caller{
		User:  who.Principal,
		Token: token,
		From:  who.From,
		Share: limit.UserOf(who.Principal, who.Credential, who.Role),
	}, err
}

func (c connectCluster) Current(caller connect.Caller) model.JobID {
	v := c.deps.View()
	d, ok := ownServer(v, caller, cmp.Or(caller.Server, v.ConnectServers(caller.Owner()).Default()))
	if !ok || d.Stopped() {
		return ""
	}
	return d.ID
}

// ownServer returns a job if it is, or was, a Spark Connect server of the caller. The ID may come from the client.
func ownServer(v *fsm.View, caller connect.Caller, id model.JobID) (*model.Job, bool) {
	d, ok := v.Job(id)
	if !ok || !d.Connect || model.QualifiedName(d.Principal, d.Verified) != caller.Owner() {
		return nil, false
	}
	return d, true
}

func (c connectCluster) StopReason(caller connect.Caller) string {
	v := c.deps.View()
	d, ok := ownServer(v, caller, caller.Server)
	switch {
	case !ok:
		return ""
	case d.State == model.JobFinished:
		return "it was idle for too long, or had to leave its worker or Spark release"
	}
	return strings.TrimPrefix(stopReason(v, d), retiredPrefix)
}

func (c connectCluster) Properties(caller connect.Caller) map[string]string {
	return c.deps.View().ConnectServers(caller.Owner()).SavedProperties()
}

func (c connectCluster) Start(ctx context.Context, caller connect.Caller) (model.JobID, error) {
	leader, err := c.deps.Client(caller.Token, caller.User)
	if err != nil {
		return "", err
	}
	defer func() { _ = leader.Close() }()
	ctx, cancel := context.WithTimeout(auth.WithOrigin(ctx, caller.From), submitTimeout)
	defer cancel()
	resp, err := leader.StartConnectServer(ctx, api.StartConnectServerRequest{})
	return resp.Job, err
}

func (c connectCluster) CatchUp(ctx context.Context) error { return c.deps.Access.CatchUp(ctx) }

// Server returns a result without an address or a failure for as long as calls should wait.
func (c connectCluster) Server(id model.JobID) connect.Server {
	v := c.deps.View()
	d, ok := v.Job(id)
	if !ok {
		return connect.Server{}
	}
	if failedOrKilled(d) {
		return connect.Server{Failure: stopReason(v, d)}
	}
	if d.Killing || c.strandedReason(v, d) != "" {
		return connect.Server{} // calls wait for its replacement
	}
	if d.Queued() {
		return connect.Server{Age: time.Duration(c.msSince(model.WaitingSince(d))) * time.Millisecond}
	}
	attempt, running := v.Attempt(d)
	worker, known := v.Worker(d.Worker)
	app := connectApp(v, id)
	if !running || !known || exiting(app) {
		return connect.Server{} // calls wait for its replacement
	}
	if !readyForCalls(d, app) {
		return connect.Server{Age: time.Duration(c.msSince(attempt.PlacedTick)) * time.Millisecond}
	}
	readySince := app.SubmittedTick
	if first, ok := v.Executor(app.ID.Ref(0)); ok {
		readySince = first.PlacedTick
	}
	// The host is the worker's, so that a user cannot point a master at another machine.
	host := model.SparkHost(worker.Offer.GRPCAddr)
	return connect.Server{
		Addr:    host + ":" + strconv.Itoa(app.Spec.Spark.ConnectPort),
		Age:     time.Duration(c.msSince(readySince)) * time.Millisecond,
		Attempt: d.Ref(),
		Secret:  attempt.Secret,
	}
}

func (c connectCluster) Why(caller connect.Caller, id model.JobID) string {
	who := api.Reader{Principal: caller.User, Role: model.RoleSubmitter}
	why, _ := c.deps.Why(c.deps.View(), who, string(id)) // empty on error
	return why.Text
}

func (c connectCluster) Report(id model.JobID, activity connect.Activity) {
	c.activity.report(id, activity)
}

// stopReason tells the user why a server has stopped.
func stopReason(v *fsm.View, d *model.Job) string {
	return cmp.Or(explain.NameWorkers(v, d.Reason), string(d.State))
}

// connectApp returns the application that a Spark Connect server has registered, or nil.
func connectApp(v *fsm.View, id model.JobID) (app *model.Job) {
	v.DriverApps(id, func(a *model.Job) bool {
		if a.Spec.Spark != nil && a.Spec.Spark.ConnectPort != 0 {
			app = a
		}
		return app == nil
	})
	return app
}

// exiting reports whether a Spark Connect server has stopped Spark. app is the result of connectApp.
func exiting(app *model.Job) bool { return app != nil && app.ContextStopped }

// readyForCalls reports whether a Spark Connect server has registered its application, and no longer waits
// for its first executor. app is the result of connectApp.
func readyForCalls(d, app *model.Job) bool {
	return app != nil && !connect.AwaitsFirstExecutor(d, app)
}
