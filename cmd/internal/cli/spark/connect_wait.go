package spark

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// connectPoll is the time between two checks of a server that is starting.
const connectPoll = 500 * time.Millisecond

// ConnectStartedView is the JSON output of `hearth spark connect start` and `restart`.
type ConnectStartedView struct {
	Version    int             `json:"version"`
	Done       string          `json:"done"`
	Job        model.JobID     `json:"job"`
	Connection *ConnectionView `json:"connection,omitempty"` // only with --wait
}

func (v ConnectStartedView) print(w io.Writer) error {
	_, err := fmt.Fprintln(w, v.Done)
	return err
}

// ConnectionView has what a Spark client on this machine needs to reach its user's server.
type ConnectionView struct {
	// Addrs are the masters as host:port. The first has just responded, and the others are for a failover.
	Addrs     []string `json:"addrs"`
	CAFile    string   `json:"ca_file"`    // empty without TLS
	TokenFile string   `json:"token_file"` // empty without a token
	// User selects the server if there is no token.
	User        string `json:"user"`
	SparkSeries string `json:"spark_series"` // such as 4.1
	// Libraries are those of api.ConnectServerView, for a comparison with the client's.
	Libraries []string `json:"libraries,omitempty"`
}

func describeConnection(
	ctx context.Context, s cmdutil.Streams, c *cmdutil.Session, server model.JobID,
) (*ConnectionView, error) {
	addrs, err := cmdutil.FindSparkConnect(ctx, s, c.Config)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("cannot reach the Spark Connect port of any master: %w; check the firewall, "+
			"or ask an operator for a login with the right address (hearth user renew --connect HOST:PORT)", err)
	}
	job, err := c.Job(ctx, api.JobRequest{ID: string(server)})
	if err != nil {
		return nil, err
	}
	v := &ConnectionView{Addrs: addrs, TokenFile: c.Config.TokenFile, User: client.UserName()}
	v.CAFile, _, _ = c.Config.TLS.Paths()
	for label := range job.Require {
		if m := seriesLabel.FindStringSubmatch(label); m != nil {
			v.SparkSeries = m[1]
		}
	}
	return v, nil
}

// addLibraries completes v for a server that has started. Before that, no worker has resolved its requirements.
func (v *ConnectionView) addLibraries(ctx context.Context, c *cmdutil.Session, server model.JobID) error {
	ctx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
	defer cancel()
	list, err := c.ConnectServers(ctx)
	for _, listed := range list.Servers {
		if listed.Job == server {
			v.Libraries = listed.Libraries
		}
	}
	return err
}

// seriesLabel matches the worker label of a Spark series or release, and captures the series.
var seriesLabel = regexp.MustCompile(`^` + regexp.QuoteMeta(model.SparkLabelPrefix) + `(\d+\.\d+)`)

const savedAdvice = "\nyour properties stay saved until you change them, or run `hearth spark connect restart --reset`"

// awaitConnectServer blocks until a server has registered its application, and that has an executor or wants none.
// It reports each new reason for the wait on w, and fails if the server has ended or can never start. Those
// errors end with advice.
func awaitConnectServer(ctx context.Context, w io.Writer, c *cmdutil.Session, id, advice string) error {
	reported := map[string]bool{}
	for {
		job, why, err := jobAndWhy(ctx, c, id)
		if err != nil {
			return err
		}
		if job.Terminal {
			return fmt.Errorf("your Spark Connect server %s has stopped: %s (see `hearth logs %[1]s`)%[3]s",
				id, cmp.Or(job.Reason, string(job.State)), advice)
		}
		registered := len(job.Apps) > 0
		lacksExecutor := why.Waiting && why.Live == 0
		if registered && !lacksExecutor {
			return nil
		}
		if i := slices.IndexFunc(why.Reasons, func(r api.WhyReason) bool { return r.Never }); i >= 0 {
			return fmt.Errorf("your Spark Connect server %s cannot start: %s%s", id, why.Reasons[i].Text, advice)
		}
		if kind, text := connectProgress(job, why); !reported[kind] {
			reported[kind] = true
			_, _ = fmt.Fprintf(w, "hearth: waiting for %s: %s\n", id, safetext.Line(text))
		}
		if err := retry.Sleep(ctx, connectPoll); err != nil {
			return fmt.Errorf("your Spark Connect server %s is not ready yet: %w", id, err)
		}
	}
}

// connectProgress says what a server is waiting for. Unlike text, kind does not change as time passes.
func connectProgress(job api.JobView, why api.Why) (kind, text string) {
	if build := jobwatch.ProgressOf(job).PythonBuild(); build != "" {
		return "python", build
	}
	if len(why.Reasons) > 0 {
		return string(why.Reasons[0].Code), why.Text
	}
	return "spark", "Spark is starting"
}

func jobAndWhy(ctx context.Context, c *cmdutil.Session, id string) (api.JobView, api.Why, error) {
	ctx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
	defer cancel()
	job, err := c.Job(ctx, api.JobRequest{ID: id})
	if err != nil {
		return job, api.Why{}, err
	}
	why, err := c.Why(ctx, id)
	return job, why, err
}
