package endpoint

import (
	"context"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
)

// readerOf returns the authenticated caller of an RPC.
func readerOf(ctx context.Context) api.Reader { return auth.CallerOf(ctx).Reader() }

// ownershipOf is api.OwnershipOf for a full ID. It returns the zero value if the job is unknown.
func ownershipOf(v *fsm.View, id model.JobID) api.Ownership {
	if j, ok := v.JobOrEvicted(id); ok {
		return api.OwnershipOf(j)
	}
	return api.Ownership{}
}

// authorizeRead admits only those with read access to a job, and audits a denial.
// what is "logs" or "Spark UI". The error of a master that is cut off is no denial.
func (vs *Views) authorizeRead(v *fsm.View, who api.Reader, what string, id model.JobID) error {
	if err := vs.CheckCutOff(who); err != nil {
		return err
	}
	err := who.Check("the "+what+" of "+string(id), ownershipOf(v, id))
	if err != nil {
		vs.auditDenial(who, "read "+what, string(id), err)
	}
	return err
}

func (vs *Views) auditDenial(who api.Reader, action, object string, denial error) {
	vs.Audit(model.AuditLine{
		Principal: who.Principal, Credential: who.Credential, From: who.From,
		Action: action, Object: object, Outcome: model.AuditRefused, Reason: denial.Error(), Count: 1,
	})
}

// auditRead records a permitted read, unless it repeats one of the current hour. Pages of the web UI reload themselves.
func (vs *Views) auditRead(who api.Reader, action, object string) {
	line := model.AuditLine{
		Principal: who.Principal, Credential: who.Credential, From: who.From,
		Action: action, Object: object, Outcome: model.AuditOK, Count: 1,
	}
	vs.readsMu.Lock()
	defer vs.readsMu.Unlock()
	if time.Since(vs.readsAt) >= time.Hour || len(vs.reads) >= model.MaxAuditWork {
		vs.reads, vs.readsAt = map[model.AuditLine]bool{}, time.Now()
	}
	if !vs.reads[line] {
		vs.reads[line] = true
		vs.Audit(line)
	}
}

// checkUploads keeps a submitter from naming a file that it has not uploaded, or that a single failure
// could lose.
func checkUploads(ctx context.Context, uploads Uploads, artifacts []model.Artifact) error {
	if len(artifacts) == 0 {
		return nil
	}
	return uploads.Check(ctx, auth.CallerOf(ctx).QualifiedName(), artifacts)
}
