package operator

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// StatusView is the output of `hearth status -o json`.
type StatusView struct {
	api.ClusterView
	// Attention is empty if nothing needs attention. The web UI shows the same list to operators.
	Attention []attention.Item `json:"attention"`
}

// NewStatus returns the `hearth status` command.
func NewStatus(s cmdutil.Streams) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show masters, workers, active jobs and what needs attention",
		Long: `Show the cluster as seen by the responding master, including its lag behind the
leader. If there is no leader, status prints the last known state and exits with
3. Nothing else changes the exit code, so that one user's job cannot fail a health
check. It lists about the oldest 100 active jobs, and hearth apps lists all.

What needs attention is listed last: no live worker, unhealthy masters, only two
masters, workers that are unreachable, dead, short of disk or unable to measure,
overdue drains, jobs that keep crashing, cannot start or have waited long,
schedules whose last run failed or was skipped, and these alarms:

  DISK_FULL         a master is out of service because its disk is full
  MASTER_STUCK      a live voter is making no progress
  STATES_DIFFER     the masters' states differ and no majority agrees
  NAME_UNRESOLVED   a member's advertised host name does not resolve
  SECRETS_KEY       the key of users' secrets is missing, or masters differ
  SHARED_ACCOUNT    tokens are required, but a worker does not separate users
  WEBHOOK           notifications have waited for delivery for two minutes
  WORKER_UNHEALTHY  a worker fails its own checks, or work that succeeds elsewhere`,
		Example: "  hearth status --masters m1:7070,m2:7070,m3:7070",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Validate(); err != nil {
				return err
			}
			c, err := flags.Connect(cmd, s)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }()
			ctx, cancel := flags.RequestContext(cmd)
			defer cancel()
			cluster, err := c.Status(ctx)
			if err != nil {
				return err
			}
			schedules, _ := c.Schedules(ctx, api.SchedulesRequest{}) // see detailsFrom
			items := attention.List(&cluster, schedules.Schedules, time.Now(), detailsFrom(ctx, c))
			v := StatusView{ClusterView: cluster, Attention: items}
			if err := out.Print(s.Out, v, func(w io.Writer) error { return statusTable(w, v) }); err != nil {
				return err
			}
			return checkLeader(s.Err, v.Staleness, v.Quorum())
		},
	}
	flags.Bind(cmd)
	out.Bind(cmd)
	return cmd
}

// detailsFrom ignores errors. A job may have ended since it was listed, and status must work on a failing cluster.
func detailsFrom(ctx context.Context, c *cmdutil.Session) attention.Details {
	return attention.Details{
		Why: func(id model.JobID) api.Why {
			why, _ := c.Why(ctx, string(id))
			return why
		},
		Job: func(id model.JobID) api.JobView {
			job, _ := c.Job(ctx, api.JobRequest{ID: string(id), Merge: true})
			return job
		},
	}
}

// checkLeader prints a warning and returns ExitNoLeader if the cluster has no leader.
func checkLeader(w io.Writer, st api.Staleness, q api.Quorum) error {
	if st.Leader != "" {
		return nil
	}
	age := (time.Duration(st.LeaderlessFor) * time.Millisecond).Round(100 * time.Millisecond)
	_, _ = fmt.Fprintf(w, "hearth: no leader for %s; showing possibly stale state from %s at index %d\n",
		age, st.Master, st.AppliedIndex)
	_, _ = fmt.Fprintf(w, "hearth: %s\n", q)
	return cmdutil.Exit(cmdutil.ExitNoLeader)
}

func statusTable(w io.Writer, v StatusView) error {
	_, _ = fmt.Fprintf(w, "cluster %s, epoch %d, served by %s at index %d, term %d, lag %d ms\n",
		cmdutil.OrDash(v.Cluster), v.Epoch,
		v.Staleness.Master, v.Staleness.AppliedIndex, v.Staleness.Term, v.Staleness.LagMs)
	if v.FeatureLevel < v.MaxFeatureLevel {
		_, _ = fmt.Fprintf(w, "feature level: %d of %d; "+
			"after upgrading all masters, run `hearth operator upgrade finalize`\n", v.FeatureLevel, v.MaxFeatureLevel)
	} else {
		_, _ = fmt.Fprintf(w, "feature level: %d\n", v.FeatureLevel)
	}
	if text := v.Access.Text(); text != "" {
		_, _ = fmt.Fprintf(w, "access: %s\n", text)
	}
	_, _ = fmt.Fprintln(w)
	if err := mastersTable(w, v.Masters); err != nil {
		return err
	}
	if text := attention.QuorumWarning(&v.ClusterView); text != "" {
		_, _ = fmt.Fprintf(w, "warning: %s\n", text)
	}
	_, _ = fmt.Fprintln(w)
	if err := workersTable(w, v.Workers); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(w)
	if err := cmdutil.AppsTable(w, v.Apps); err != nil {
		return err
	}
	if v.ActiveApps > len(v.Apps) {
		_, _ = fmt.Fprintf(w, "and %d more active jobs (hearth apps)\n", v.ActiveApps-len(v.Apps))
	}
	_, _ = fmt.Fprintf(w, "\nrecently terminated jobs: %d (hearth apps --all, hearth history)\n", v.EndedApps)
	printAttention(w, v.Attention)
	return nil
}

// printAttention writes one line for each item, and a second one with the reason of a job.
func printAttention(w io.Writer, items []attention.Item) {
	if len(items) == 0 {
		_, _ = fmt.Fprintln(w, "\nnothing needs attention")
		return
	}
	_, _ = fmt.Fprintln(w, "\nneeds attention:")
	for _, item := range items {
		words := []string{string(item.Kind), item.Subject, item.Name}
		if item.User != "" {
			words = append(words, "of", item.User)
		}
		if item.Since != "" {
			words = append(words, "since", item.Since)
		}
		words = slices.DeleteFunc(words, func(word string) bool { return word == "" })
		_, _ = fmt.Fprintf(w, "  %s\n", safetext.Line(strings.Join(words, " ")+": "+item.Text))
		if item.Reason != "" {
			_, _ = fmt.Fprintf(w, "    %s\n", safetext.Line(item.Reason))
		}
	}
}

func mastersTable(w io.Writer, masters []api.MasterView) error {
	t := cmdutil.NewTable(w, "MASTER", "ROLE", "VOTER", "ALIVE", "LAST INDEX",
		"GRPC", "RAFT", "SERF", "HTTP", "VERSION", "NAME")
	for _, m := range masters {
		last := "" // only the leader knows its peers' indexes
		if m.LastIndex > 0 {
			last = fmt.Sprint(m.LastIndex)
		}
		t.Row(m.ID, m.Role, m.Voter, m.Alive, last, m.GRPCAddr, m.RaftAddr, m.SerfAddr, m.HTTPAddr, m.Version, m.Name)
	}
	return t.Flush()
}
