package logs

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
)

// Argument is JOB, JOB/N or JOB/N/STREAM.
type Argument struct {
	text   string // without the stream; it may be the name of a job, such as "etl/2"
	job    string
	chosen selection
	stream api.LogStream
}

// ParseArgument splits text into its parts. It returns a usage error if an ID has an invalid suffix.
func ParseArgument(text string) (Argument, error) {
	// A name may contain slashes.
	if m := regexp.MustCompile(`^(.+?)/(\d{1,9})(?:/(stdout|stderr))?$`).FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[2]) // the pattern admits only numbers
		chosen := selection{First: model.ExecutorID(n), Only: true}
		return Argument{text: m[1] + "/" + m[2], job: m[1], chosen: chosen, stream: api.LogStream(m[3])}, nil
	}
	id, _, hasSlash := strings.Cut(text, "/")
	if _, err := model.JobID(id).Number(); err == nil && hasSlash {
		return Argument{}, cmdutil.Usagef(
			"process %q: want ID/N, ID/N/stdout or ID/N/stderr, where N is a number from 0", text)
	}
	return Argument{text: text, job: text}, nil
}

// Target is a resolved Argument.
type Target struct {
	Text string // what the user has called the job
	Job  api.JobView
	// Named is the application or the driver that the argument names, and to which Chosen applies.
	Named  jobwatch.Progress
	Chosen selection
}

// wholeClusterJob reports whether a search covers a driver and its applications.
func (t Target) wholeClusterJob() bool { return t.Job.Driver != nil && !t.Chosen.Only }

// Resolve looks up the job, and the application if the argument names one.
func (a Argument) Resolve(ctx context.Context, c searchClient, timeout time.Duration) (Target, error) {
	ctx, cancel := silence.WithLimit(ctx, timeout)
	defer cancel()
	job, wholeText, err := jobwatch.FindJobOrParent(ctx, c, api.JobRequest{ID: a.text}, a.job)
	if err != nil {
		return Target{}, err
	}
	if wholeText {
		a.job, a.chosen = a.text, selection{}
	}
	target := Target{Text: a.job, Job: job, Named: jobwatch.ProgressOf(job), Chosen: a.chosen}
	if job.Driver == nil {
		return target, nil
	}
	id, err := jobwatch.NamedApp(job, a.job)
	if err != nil {
		return Target{}, err
	}
	if id == "" {
		return target, nil
	}
	app, err := c.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
	if err != nil {
		return Target{}, err
	}
	target.Named = jobwatch.ProgressOf(app)
	return target, nil
}
