package operator

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

const (
	// auditPoll is the polling interval of --follow.
	auditPoll         = time.Second
	defaultAuditLines = 100
)

// AuditView is the output of `hearth audit -o json`. With -f, each event is a separate object.
type AuditView struct {
	Version int             `json:"version"`
	Lines   []api.AuditView `json:"lines"`
}

type auditFlags struct {
	cluster   cmdutil.ClusterFlags
	out       cmdutil.Output
	since     string
	principal string
	app       string
	lines     int
	follow    bool
}

// NewAudit returns the `hearth audit` command.
func NewAudit(s cmdutil.Streams) *cobra.Command {
	var f auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show the audit log",
		Long: `Show the audit log, oldest event first. The log records every request that
changed the cluster or was denied, with its principal, credential type, source
host and target. Similar denied requests are merged into one event.

The log is replicated, so any master can serve it. For each principal, it keeps
the latest 2000 changes to the cluster, such as tokens and secrets. It also
keeps their latest 1000 events about jobs and 500 denials, for 90 days.
Every master writes each event to its own log too.`,
		Example: "  hearth audit --since 2h --user ann\n" +
			"  hearth audit --app app-20261130061500-0003 -o json\n" +
			"  hearth audit -f",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, s) },
	}
	cmd.Flags().StringVar(&f.since, "since", "",
		"only show events since this duration ago (2h) or time (2026-11-30T06:15:00Z)")
	cmd.Flags().StringVar(&f.principal, "principal", "", "only show events of this principal")
	cmd.Flags().Var((*cmdutil.UserFlag)(&f.principal), "user", "same as --principal")
	cmd.Flags().StringVar(&f.app, "app", "", "only show events for this application and its executors")
	cmd.Flags().IntVar(&f.lines, "lines", defaultAuditLines,
		"maximum number of most recent events to show; 0 shows all")
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "keep printing new events")
	f.cluster.Bind(cmd)
	f.out.Bind(cmd)
	return cmd
}

func (f *auditFlags) run(cmd *cobra.Command, s cmdutil.Streams) error {
	if err := f.out.Validate(); err != nil {
		return err
	}
	since, err := parseSince(f.since, time.Now())
	if err != nil {
		return err
	}
	if f.lines < 0 {
		return cmdutil.Usagef("--lines %d: must not be negative", f.lines)
	}
	c, err := f.cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	req := api.AuditRequest{SinceMs: since, Principal: f.principal, App: model.JobID(f.app), Limit: f.lines}
	resp, err := f.newest(cmd, c, req)
	if err != nil {
		return err
	}
	if !f.follow {
		v := AuditView{Version: api.ViewVersion, Lines: auditViews(resp.Lines)}
		return f.out.Print(s.Out, v, func(w io.Writer) error { return auditTable(w, v.Lines, true) })
	}
	return f.followFrom(cmd, s, c, req, resp)
}

// newest returns the newest req.Limit events, or all of them, even if they exceed one response.
func (f *auditFlags) newest(cmd *cobra.Command, c *cmdutil.Session, req api.AuditRequest) (api.AuditResponse, error) {
	if req.Limit > 0 && req.Limit <= api.MaxAuditResponse {
		return f.call(cmd, c, req)
	}
	all := api.AuditResponse{Index: 1} // Raft's first entry is its configuration
	for {
		req.After = all.Index
		page, err := f.call(cmd, c, req)
		if err != nil {
			return all, err
		}
		if len(page.Lines) == 0 {
			break
		}
		all.Lines, all.Index = append(all.Lines, page.Lines...), page.Index
	}
	if req.Limit > 0 {
		all.Lines = all.Lines[max(len(all.Lines)-req.Limit, 0):]
	}
	return all, nil
}

func (f *auditFlags) call(cmd *cobra.Command, c *cmdutil.Session, req api.AuditRequest) (api.AuditResponse, error) {
	ctx, cancel := f.cluster.RequestContext(cmd)
	defer cancel()
	return c.Audit(ctx, req)
}

// followFrom prints resp and then polls for new events until the command is interrupted.
func (f *auditFlags) followFrom(
	cmd *cobra.Command, s cmdutil.Streams, c *cmdutil.Session, req api.AuditRequest, resp api.AuditResponse,
) error {
	head := true
	tick := time.NewTicker(auditPoll)
	defer tick.Stop()
	for {
		if err := f.show(s.Out, resp.Lines, head); err != nil {
			return err
		}
		head = false
		select {
		case <-cmd.Context().Done():
			return context.Cause(cmd.Context())
		case <-tick.C:
		}
		// A lagging standby may return an older index; never move the cursor back.
		req.After, req.Limit = max(req.After, resp.Index), 0
		next, err := f.call(cmd, c, req)
		if err != nil {
			return err
		}
		resp = next
	}
}

func (f *auditFlags) show(w io.Writer, lines []model.AuditLine, head bool) error {
	views := auditViews(lines)
	if f.out.Format != cmdutil.FormatJSON {
		if len(views) == 0 && !head {
			return nil
		}
		return auditTable(w, views, head)
	}
	for _, v := range views {
		if err := cmdutil.PrintJSONLine(w, v); err != nil {
			return err
		}
	}
	return nil
}

func auditViews(lines []model.AuditLine) []api.AuditView {
	out := make([]api.AuditView, 0, len(lines))
	for i := range lines {
		out = append(out, api.AuditViewOf(&lines[i]))
	}
	return out
}

func auditTable(w io.Writer, lines []api.AuditView, head bool) error {
	t := cmdutil.NewTable(w)
	if head {
		t.Row("TIME", "PRINCIPAL", "CREDENTIAL", "FROM", "ACTION", "OBJECT", "OUTCOME", "COUNT", "REASON")
	}
	for _, l := range lines {
		t.Row(l.At, l.Principal, l.Credential, l.From, l.Action, l.Object, l.Outcome, l.Count, l.Reason)
	}
	return t.Flush()
}

// parseSince converts a timestamp or a duration before now to Unix milliseconds. It returns 0 for
// an empty string.
func parseSince(text string, now time.Time) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return now.Add(-d).UnixMilli(), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return 0, cmdutil.Usagef("--since %q: want a duration such as 2h, or a time such as 2026-11-30T06:15:00Z", text)
	}
	return at.UnixMilli(), nil
}
