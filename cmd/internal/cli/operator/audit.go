package operator

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

const (
	// auditPoll is the polling interval of --follow.
	auditPoll         = time.Second
	defaultAuditLimit = 100
	// auditObjectWidth fits every ID. A longer object, such as a list of settings, may be cut.
	auditObjectWidth = 30
	// auditActionWidth fits every action, except for a name at its end, as in "create submitter token for ann".
	auditActionWidth = 23
)

// AuditView is the output of `hearth operator audit -o json`. With -f, each event is a separate object.
type AuditView struct {
	Version int             `json:"version"`
	Lines   []api.AuditView `json:"lines"`
}

type auditFlags struct {
	cluster cmdutil.ClusterFlags
	out     cmdutil.Output
	since   cmdutil.Since
	user    *cmdutil.UserFlag
	job     string
	limit   int
	follow  bool
}

func newAudit(s cmdutil.Streams) *cobra.Command {
	var f auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show who changed what, and which requests were denied",
		Long: `Show the audit log, oldest event first. The log records every request that
changed the cluster or was denied, with its user and its object. -o wide adds
the credential type and the source host. Similar denied requests are merged into
one event.

The log is replicated, so any master can serve it. For each user, it keeps
the latest 2000 changes to the cluster, such as tokens and secrets. It also
keeps their latest 1000 events about jobs and 500 denials, for 90 days.
Every master writes each event to its own log too.`,
		Example: "  hearth operator audit --since 2h --user ann\n" +
			"  hearth operator audit --job app-20261130061500-0003 -o json\n" +
			"  hearth operator audit -f",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, s) },
	}
	cmd.Flags().Var(&f.since, "since", "only events since then, such as 2h, 7d or 2027-01-31")
	f.user = cmdutil.BindUser(cmd, "only events of this user, master or worker")
	cmd.Flags().StringVar(&f.job, "job", "", "only events about this job (ID or name) and its executors")
	cmd.Flags().IntVar(&f.limit, "limit", defaultAuditLimit,
		"show at most this many events, the latest ones; 0 means all")
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "keep printing new events")
	f.cluster.Bind(cmd)
	f.out.BindList(cmd)
	return cmd
}

func (f *auditFlags) run(cmd *cobra.Command, s cmdutil.Streams) error {
	if f.limit < 0 {
		return cmdutil.Usagef("--limit %d: must not be negative", f.limit)
	}
	c, err := f.cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	job, err := f.jobID(cmd, c)
	if err != nil {
		return err
	}
	req := api.AuditRequest{Principal: f.user.String(), App: job, Limit: f.limit}
	req.SinceMs = f.since.Ms()
	resp, err := f.newest(cmd, c, req)
	if err != nil {
		return err
	}
	if !f.follow {
		v := AuditView{Version: api.ViewVersion, Lines: auditViews(resp.Lines)}
		const hint = "no events match; without --user, --job and --since, it lists all"
		table := func(w io.Writer) error { return auditTable(w, v.Lines, false) }
		return f.out.Print(s.Out, v, cmdutil.OrEmpty(s, len(v.Lines), hint, table))
	}
	return f.followFrom(cmd, s, c, req, resp)
}

// jobID resolves --job. It does not look up a full ID, because the audit log outlives the history.
func (f *auditFlags) jobID(cmd *cobra.Command, c *cmdutil.Session) (model.JobID, error) {
	id := model.JobID(f.job)
	if _, err := id.Number(); err == nil || id == "" {
		return id, nil
	}
	ctx, cancel := f.cluster.RequestContext(cmd)
	defer cancel()
	job, err := c.Job(ctx, api.JobRequest{ID: f.job})
	return job.ID, err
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

// show prints one batch of --follow. Only the first batch of a table or of CSV has the header.
func (f *auditFlags) show(w io.Writer, lines []model.AuditLine, head bool) error {
	v := AuditView{Lines: auditViews(lines)}
	if f.out.Format == cmdutil.FormatJSON {
		for _, line := range v.Lines {
			if err := cmdutil.PrintJSONLine(w, line); err != nil {
				return err
			}
		}
		return nil
	}
	var batch strings.Builder
	if err := f.out.Print(&batch, v, func(w io.Writer) error { return auditTable(w, v.Lines, true) }); err != nil {
		return err
	}
	text := batch.String()
	if !head {
		_, text, _ = strings.Cut(text, "\n")
	}
	_, err := io.WriteString(w, text)
	return err
}

func auditViews(lines []model.AuditLine) []api.AuditView {
	out := make([]api.AuditView, 0, len(lines))
	for i := range lines {
		out = append(out, api.AuditViewOf(&lines[i]))
	}
	return out
}

// auditTable shows exact times if live is set, because the age of an event that has just arrived says nothing.
func auditTable(w io.Writer, lines []api.AuditView, live bool) error {
	t := cmdutil.NewTable(w, "TIME", "USER", "CREDENTIAL", "FROM", "ACTION", "OBJECT", "OUTCOME", "REASON").
		WideOnly("CREDENTIAL", "FROM").Abbreviate("USER").Shorten("ACTION", "OBJECT", "REASON").
		Favor("ACTION", auditActionWidth).Favor("OBJECT", auditObjectWidth)
	if !live { // later events must fit the header
		t.OmitEmpty("REASON")
	}
	for _, l := range lines {
		at, outcome := cmdutil.TimeText(w, l.At), l.Outcome
		if live {
			at = cmdutil.Time(l.At).Exact()
		}
		if l.Count > 1 {
			outcome += fmt.Sprintf(" x%d", l.Count)
		}
		t.Row(at, l.Principal, l.Credential, l.From, l.Action, l.Object, outcome, l.Reason)
	}
	return t.Flush()
}
