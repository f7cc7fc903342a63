package endpoint

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
)

// readerOf returns the authenticated caller of an RPC.
func readerOf(ctx context.Context) api.Reader { return auth.CallerOf(ctx).Reader() }

// ownerOf returns the user who submitted an application or driver, or "" if it is unknown.
func ownerOf(v *fsm.View, id model.AppID) string {
	if a, ok := v.App(id); ok {
		return a.Spec.User
	}
	if d, ok := v.Driver(model.DriverID(id)); ok {
		return d.Spec.User
	}
	if j, ok := v.HistoryRecord(id); ok {
		return j.User
	}
	return ""
}

// authorizeRead admits only the owner of an application or driver and operators, and audits a
// denial. what is "logs" or "Spark UI".
func (vs *Views) authorizeRead(v *fsm.View, who api.Reader, what string, id model.AppID) error {
	err := who.Check("the "+what+" of "+string(id), ownerOf(v, id))
	if err != nil {
		vs.Audit(model.AuditLine{
			Principal: who.Principal, Credential: who.Credential, From: who.From,
			Action: "read " + what, Object: string(id), Outcome: model.AuditRefused, Reason: err.Error(), Count: 1,
		})
	}
	return err
}

// checkOwnDriver keeps a submitter from registering an application under another user's driver. The
// application would inherit that driver's reason. id may be empty.
func checkOwnDriver(v *fsm.View, call rpc.CallInfo, id model.DriverID) error {
	if id == "" || !call.OwnOnly {
		return nil
	}
	d, ok := v.Driver(id)
	switch {
	case !ok:
		return fmt.Errorf("%w: driver %q", model.ErrNotFound, id)
	case d.Principal != call.Principal:
		return fmt.Errorf("%w: driver %s belongs to %s; %s may register applications only for their own drivers: use the driver's own credentials",
			model.ErrRejected, id, d.Principal, call.Principal)
	}
	return nil
}

// checkUploads keeps a submitter from naming a file that it has not uploaded, or that a single failure
// could lose.
func checkUploads(ctx context.Context, uploads Uploads, call rpc.CallInfo, artifacts []model.Artifact) error {
	if len(artifacts) == 0 {
		return nil
	}
	return uploads.Check(ctx, call.Principal, artifacts)
}
