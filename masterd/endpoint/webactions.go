package endpoint

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/web"
)

// webDrainDeadline is the default deadline of `hearth worker drain`.
const webDrainDeadline = time.Hour

// WebActions turns HTTP requests into RPCs to this master, with the credentials of the request. They
// are therefore authorized, audited, forwarded and held during elections like any other RPC.
type WebActions struct {
	Policy *acl.Policy
	Conn   func() (*rpc.Conn, error) // returns a pooled connection to this master
}

var _ web.Actions = WebActions{}

// Submit submits a job.
func (k WebActions) Submit(
	r *http.Request, token, requestID string, spec model.JobSpec,
) (resp api.SubmitJobResponse, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		call.RequestID = cmp.Or(requestID, call.RequestID)
		resp, err = master.SubmitJob(ctx, call, spec)
		return err
	})
	return resp, err
}

// KillJob kills the job with a full ID.
func (k WebActions) KillJob(r *http.Request, token string, id model.JobID) error {
	return k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		return master.KillJob(ctx, call, id, "")
	})
}

// Rerun starts a terminated job again.
func (k WebActions) Rerun(r *http.Request, token, requestID string, req api.RerunRequest) (id model.JobID, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		call.RequestID = cmp.Or(requestID, call.RequestID)
		resp, err := master.Rerun(ctx, call, req)
		id = resp.ID
		return err
	})
	return id, err
}

// SetSchedule creates or updates a schedule.
func (k WebActions) SetSchedule(
	r *http.Request, token, requestID string, req api.SetScheduleRequest,
) (resp api.SetScheduleResponse, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		call.RequestID = cmp.Or(requestID, call.RequestID)
		resp, err = master.SetSchedule(ctx, call, req)
		return err
	})
	return resp, err
}

// RunSchedule starts the job of a schedule, or a backfill.
func (k WebActions) RunSchedule(
	r *http.Request, token, requestID string, req api.RunScheduleRequest,
) (resp api.RunResponse, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		call.RequestID = cmp.Or(requestID, call.RequestID)
		resp, err = master.RunSchedule(ctx, call, req)
		return err
	})
	return resp, err
}

// ChangeSchedule pauses, resumes or deletes a schedule.
func (k WebActions) ChangeSchedule(
	r *http.Request, token string, ref api.ScheduleRef, action model.ScheduleAction,
) error {
	return k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		return master.ChangeSchedule(ctx, call, ref, action)
	})
}

// Webhooks lists the webhooks.
func (k WebActions) Webhooks(r *http.Request, token string) (list api.WebhooksView, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, _ rpc.CallInfo) error {
		list, err = master.Webhooks(ctx)
		return err
	})
	return list, err
}

// Secrets lists one page of the secrets that the sender may know of, without their values.
func (k WebActions) Secrets(r *http.Request, token string, page api.Page) (list api.SecretsResponse, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, _ rpc.CallInfo) error {
		list, err = master.Secrets(ctx, page)
		return err
	})
	return list, err
}

// Tokens lists the access tokens.
func (k WebActions) Tokens(r *http.Request, token string) (list []api.TokenView, err error) {
	err = k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, _ rpc.CallInfo) error {
		list, err = master.Tokens(ctx)
		return err
	})
	return list, err
}

// EndSessions ends the browser sessions of the token.
func (k WebActions) EndSessions(r *http.Request, token string) error {
	return k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		return master.EndSessions(ctx, call)
	})
}

// Drain drains workers with the default deadline.
func (k WebActions) Drain(r *http.Request, token string, workers api.WorkerChoice) error {
	return k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		_, err := master.DrainWorkers(ctx, call, api.DrainRequest{
			Workers: workers,
			Terms:   model.DrainTerms{Reason: "requested over HTTP", DeadlineMs: webDrainDeadline.Milliseconds()},
		})
		return err
	})
}

// Undrain returns workers to service.
func (k WebActions) Undrain(r *http.Request, token string, workers api.WorkerChoice) error {
	return k.forward(withToken(r, token), func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		_, err := master.UndrainWorkers(ctx, call, workers)
		return err
	})
}

func (k WebActions) forward(r *http.Request, send func(context.Context, rpc.MasterClient, rpc.CallInfo) error) error {
	ctx, err := auth.ForwardHTTP(k.Policy, r)
	if err != nil {
		return err
	}
	conn, err := k.Conn()
	if err != nil {
		return err
	}
	call := rpc.CallInfo{RequestID: "web-" + rand.Text(), Base: k.Policy.View().Index()}
	if err := send(ctx, rpc.NewMasterClient(conn), call); err != nil { //nolint:contextcheck // ctx derives from r
		return err
	}
	// Let the client read its write from this master. The write stands even if this times out.
	_ = k.Policy.CatchUp(r.Context())
	return nil
}
