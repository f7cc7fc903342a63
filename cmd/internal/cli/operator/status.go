package operator

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// NewStatus returns the `hearth status` command.
func NewStatus(s cmdutil.Streams) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show masters, workers and active applications",
		Long: `Show the cluster as seen by the responding master, including its lag behind the
leader. If there is no leader, status prints the last known state and exits with
3.

Active alarms are listed last:

  DISK_FULL         a master is out of service because its disk is full
  MASTER_STUCK      a live voter is making no progress
  STATES_DIFFER     the masters' states differ and no majority agrees
  NAME_UNRESOLVED   a member's advertised host name does not resolve
  SECRETS_KEY       the key of users' secrets is missing, or masters differ
  SHARED_ACCOUNT    tokens are required, but a worker does not separate users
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
			v, err := c.Status(ctx)
			if err != nil {
				return err
			}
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

func statusTable(w io.Writer, v api.ClusterView) error {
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
	if v.Staleness.Leader != "" { // otherwise checkLeader explains
		warnAboutVoters(w, v)
	}
	_, _ = fmt.Fprintln(w)
	if err := workersTable(w, v.Workers); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(w)
	if err := cmdutil.AppsTable(w, v.Apps); err != nil {
		return err
	}
	_, _ = fmt.Fprintf(w, "\nrecently terminated applications: %d (hearth apps --all, hearth history)\n", v.EndedApps)
	if len(v.Alarms) == 0 {
		return nil
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "ALARM", "SUBJECT", "SINCE", "MESSAGE")
	for _, a := range v.Alarms {
		t.Row(a.Kind, a.Subject, a.Since, a.Text)
	}
	return t.Flush()
}

// warnAboutVoters names the voters that are down, and says if the cluster can lose no other.
func warnAboutVoters(w io.Writer, v api.ClusterView) {
	var q api.Quorum
	for _, m := range v.Masters {
		switch {
		case !m.Voter:
			continue
		case m.Alive:
			q.Reachable++
		default:
			_, _ = fmt.Fprintf(w, "warning: %s is down, so the cluster survives fewer failures; "+
				"restart or replace it\n", m.ID)
		}
		q.Voters++
	}
	if q.Reachable > q.Needed() {
		return
	}
	fix := ""
	if q.Reachable == q.Voters {
		fix = "; three masters survive one"
	}
	_, _ = fmt.Fprintf(w, "warning: the next failure of a master costs the quorum "+
		"(voters up: %d of %d, needed: %d)%s\n",
		q.Reachable, q.Voters, q.Needed(), fix)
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
