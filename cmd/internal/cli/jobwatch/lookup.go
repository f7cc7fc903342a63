package jobwatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// ArgumentHelp describes the argument JOB in the help of the commands that take one.
const ArgumentHelp = `JOB is an ID, a unique prefix of one, or a name. A name means your latest job of
that name.`

// NoteChosenJob says which job a name has selected. It prints nothing if text is an ID or a prefix of one.
func NoteChosenJob(w io.Writer, text string, job api.JobView) {
	text = model.WithoutSubmissionKeys(text) // the key is a credential
	ids := append([]model.JobID{job.ID}, job.Apps...)
	isName := text == job.Name || text == job.AppName
	hasPrefix := func(id model.JobID) bool { return strings.HasPrefix(string(id), text) }
	if isName || !slices.ContainsFunc(ids, hasPrefix) {
		_, _ = fmt.Fprintf(w, "hearth: %s is %s, submitted %s\n",
			safetext.Line(text), job.ID, cmdutil.Time(job.SubmittedAt))
	}
}

// jobReader is the part of client.Client that looks up a job.
type jobReader interface {
	Job(ctx context.Context, req api.JobRequest) (api.JobView, error)
}

// FindJobOrParent looks up the job of an argument, req.ID, that seems to name a process of the job parent. If the whole
// text is the name of a job, such as "etl/2", that one wins. parent may be the whole text.
func FindJobOrParent(
	ctx context.Context, c jobReader, req api.JobRequest, parent string,
) (job api.JobView, wholeText bool, err error) {
	wholeText = parent == req.ID
	if _, notID := model.JobID(parent).Number(); notID != nil && !wholeText {
		job, err = c.Job(ctx, req)
		if !errors.Is(err, model.ErrNotFound) {
			return job, true, err
		}
	}
	req.ID = parent
	job, err = c.Job(ctx, req)
	return job, wholeText, err
}

// NamedApp returns the application of a job in cluster mode of which text is the ID or a prefix. It returns "" if
// text stands for the driver, as a name does. This decides whether text/N is an executor or an attempt.
func NamedApp(job api.JobView, text string) (model.JobID, error) {
	if text == job.Name || text == job.AppName {
		return "", nil
	}
	var apps []model.JobID
	for _, id := range job.Apps {
		if string(id) == text {
			return id, nil
		}
		if strings.HasPrefix(string(id), text) {
			apps = append(apps, id)
		}
	}
	switch len(apps) {
	case 0:
		return "", nil
	case 1:
		return apps[0], nil
	}
	return "", cmdutil.Usagef("prefix %q matches %d applications of %s, including %s and %s: use a longer prefix",
		text, len(apps), job.ID, apps[0], apps[1])
}
