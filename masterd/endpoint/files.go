package endpoint

import (
	"context"
	"errors"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// readFiles relays one of the streams with a process's files from its worker.
func (s *ClusterService) readFiles(ctx context.Context, who api.Reader, req api.LogRequest, send sendFunc) error {
	if err := s.Views.CheckCutOff(who); err != nil {
		return err
	}
	v := s.View()
	j, ok := v.JobOrEvicted(req.Ref.Job)
	if !ok || !wasPlaced(v, req.Ref) {
		return fmt.Errorf("%w: process %s", model.ErrNotFound, req.Ref)
	}
	req.Follow = false
	allowed := mayDownload(who, j)
	switch {
	case req.Stream == api.LogFileSummary && allowed:
		return s.readFileSummary(ctx, v, req, send)
	case req.Stream == api.LogFileSummary: // `hearth job show` asks for everyone, so this is no denial to audit
		return send(api.LogChunk{})
	case !allowed:
		err := fmt.Errorf("%w: only the owner (%q) may download the files of %s, "+
			"and not with a viewer's or a job's credential", model.ErrRejected, j.Spec.User, j.ID)
		s.Views.auditDenial(who, "download files", string(j.ID), err)
		return err
	}
	s.Views.auditRead(who, "download files", string(j.ID))
	return s.readFromWorkers(ctx, v, req, func(c api.LogChunk) error {
		if err := s.Views.CheckCutOff(who); err != nil { // a slow reader can keep a download open for hours
			return err
		}
		return send(c)
	})
}

// mayDownload is stricter than api.Reader.Owns, because a job's files are data that neither operators nor groups with
// a grant need in order to run the cluster.
func mayDownload(who api.Reader, j *model.Job) bool {
	if who.OnlyDriver != "" || !who.Role.Includes(model.RoleSubmitter) {
		return false
	}
	if who.Unverified { // without authentication, everybody is an operator and can claim any name
		return who.Role == model.RoleOperator && !j.Verified
	}
	return who.Principal == j.Spec.User
}

// readFileSummary sends nothing if the worker fails, because a client would retry an error on every other master.
func (s *ClusterService) readFileSummary(ctx context.Context, v *fsm.View, req api.LogRequest, send sendFunc) error {
	var worker model.WorkerID
	if e, recorded := executorOrLast(v, req.Ref); recorded {
		worker = e.Worker
	}
	ctx, cancel := context.WithTimeout(ctx, workerLogTimeout(v, worker))
	defer cancel()
	err := s.readFromWorkers(ctx, v, req, send)
	switch {
	case errors.Is(err, model.ErrNotFound):
		return send(api.LogChunk{})
	case errors.Is(err, model.ErrOverloaded): // a retry helps
		return err
	}
	return nil
}
