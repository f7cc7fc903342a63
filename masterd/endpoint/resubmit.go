package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/submit"
)

// Resubmitter readies stored submissions for new runs. It is safe for concurrent use.
type Resubmitter struct {
	View    func() *fsm.View
	Uploads Uploads
}

// Prepare adapts a valid submission, in place, to the current cluster: a Spark driver gets the current defaults and
// masters, and the executor size is chosen again unless the owner has set it. Prepare then blocks until a majority
// of the masters has the owner's uploaded files. sizing is as in api.SubmitJobResponse.
//
// An error that wraps model.ErrNotFound names the missing files. One that wraps model.ErrInvalid or
// model.ErrTooLarge is permanent too. After any other, a retry may succeed.
func (r Resubmitter) Prepare(ctx context.Context, key model.JobKey, s *model.JobSpec) (sizing string, err error) {
	sizing, err = adapt(SizingSite, r.View(), key, s)
	if err != nil {
		return "", err
	}
	if err := s.ValidateRepeatable(); err != nil {
		return "", err
	}
	return sizing, r.CheckFiles(ctx, key, s.AllArtifacts())
}

// adapt is the part of Prepare that changes the submission.
func adapt(siteOf siteFunc, v *fsm.View, key model.JobKey, s *model.JobSpec) (sizing string, err error) {
	s.RequireCapabilities()
	if !s.SparkSubmit {
		return "", nil
	}
	if err := submit.Refresh(s, v.Settings().SparkDefaults, sparkAddrs(v), SparkWorkers(v)); err != nil {
		return "", err
	}
	return sizeExecutorsOn(siteOf, v, s, cmp.Or(key.Owner, s.User))
}

// maxNamedFiles bounds the missing files that an error lists.
const maxNamedFiles = 10

// CheckFiles is the part of Prepare that concerns uploaded files.
func (r Resubmitter) CheckFiles(ctx context.Context, key model.JobKey, artifacts []model.Artifact) error {
	if len(artifacts) == 0 {
		return nil
	}
	err := r.Uploads.Check(ctx, key.QualifiedOwner(), artifacts)
	if !errors.Is(err, model.ErrNotFound) {
		return err
	}
	var missing []string // Check stops at the first
	for _, a := range artifacts {
		err := r.Uploads.Check(ctx, key.QualifiedOwner(), []model.Artifact{a})
		if errors.Is(err, model.ErrNotFound) {
			missing = append(missing, strconv.Quote(a.Name))
		} else if err != nil {
			return err
		}
	}
	if len(missing) == 0 { // the owner has just uploaded it again
		return nil
	}
	return fmt.Errorf("%w: uploaded files have expired or are missing from the masters: %s; "+
		"the owner must submit the job again, which uploads them", model.ErrNotFound, listFiles(missing))
}

func listFiles(names []string) string { return model.JoinFirst(names, maxNamedFiles) }
