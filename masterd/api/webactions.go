package api

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"time"

	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/web"
)

// webDrainDeadline is the default deadline of `hearth drain`.
const webDrainDeadline = time.Hour

// WebActions forwards the web UI's requests to the leader, as a standby forwards an RPC. The leader
// therefore checks roles and ownership and writes the audit log in the same way.
type WebActions struct {
	Policy *acl.Policy
	Views  *Views
	Conn   func(addr string) (*rpc.Conn, error) // returns a pooled connection
}

var _ web.Actions = WebActions{}

// MayKill reports whether the sender is an operator, or a submitter named owner.
func (k WebActions) MayKill(r *http.Request, token, owner string) bool {
	c, err := auth.AuthorizeHTTP(k.Policy, withToken(r, token), model.RoleViewer)
	return err == nil && (c.Role == model.RoleOperator || c.Role == model.RoleSubmitter && c.Principal == owner)
}

// KillApp kills an application.
func (k WebActions) KillApp(r *http.Request, token string, id model.AppID) error {
	return k.forward(withToken(r, token), func(ctx context.Context, leader rpc.MasterClient, call rpc.CallInfo) error {
		return leader.KillApp(ctx, call, id, "")
	})
}

// KillDriver kills a cluster-mode driver.
func (k WebActions) KillDriver(r *http.Request, token string, id model.DriverID) error {
	return k.forward(withToken(r, token), func(ctx context.Context, leader rpc.MasterClient, call rpc.CallInfo) error {
		return leader.KillDriver(ctx, call, id, "")
	})
}

// Drain drains workers with the default deadline.
func (k WebActions) Drain(r *http.Request, token string, workers model.WorkerChoice) error {
	return k.forward(withToken(r, token), func(ctx context.Context, leader rpc.MasterClient, call rpc.CallInfo) error {
		_, err := leader.DrainWorkers(ctx, call, model.DrainRequest{
			Workers: workers, Terms: model.DrainTerms{Reason: "requested over HTTP", DeadlineMs: webDrainDeadline.Milliseconds()},
		})
		return err
	})
}

// Undrain returns workers to service.
func (k WebActions) Undrain(r *http.Request, token string, workers model.WorkerChoice) error {
	return k.forward(withToken(r, token), func(ctx context.Context, leader rpc.MasterClient, call rpc.CallInfo) error {
		_, err := leader.UndrainWorkers(ctx, call, workers)
		return err
	})
}

func (k WebActions) forward(r *http.Request, send func(context.Context, rpc.MasterClient, rpc.CallInfo) error) error {
	ctx, err := auth.ForwardHTTP(k.Policy, r)
	if err != nil {
		return err
	}
	now := k.Views.staleness(k.Views.View())
	if now.Leader == "" {
		return fmt.Errorf("%w: %s", model.ErrNoLeader, k.Views.Quorum())
	}
	conn, err := k.Conn(now.LeaderAddr)
	if err != nil {
		return err
	}
	return send(ctx, rpc.NewMasterClient(conn), rpc.CallInfo{RequestID: "web-" + rand.Text(), Base: now.AppliedIndex})
}
