package user

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const (
	// noUser replaces the last submitter of a queue, which an empty list would open to everyone.
	noUser = "nobody"
	// removalPoll is the pause between two checks of the workers.
	removalPoll = 250 * time.Millisecond
	// quietRemoval is how long the command waits before it says for what.
	quietRemoval = 2 * time.Second
)

// RemovalView is the output of `hearth user remove -o json`.
type RemovalView struct {
	Version int      `json:"version"`
	User    string   `json:"user"`
	Steps   []string `json:"steps"`
	Notes   []string `json:"notes"`   // what the removal does not cover
	Removed bool     `json:"removed"` // false for a dry run
	// DeadWorkers have not confirmed the removal. If one is only cut off, the user's processes still run there.
	DeadWorkers []model.WorkerID `json:"dead_workers"`
}

type removeFlags struct {
	cluster     cmdutil.ClusterFlags
	out         cmdutil.Output
	yes, dryRun bool
}

func newUserRemove(s cmdutil.Streams) *cobra.Command {
	var f removeFlags
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Revoke a user's access, kill their jobs and delete their secrets",
		Long: `Show what a user has, and remove it after a confirmation: tokens with their
browser sessions and Spark secrets, all jobs, schedules, secrets, saved Spark
Connect properties, and their entries in groups, queues and limits.

Their processes get no kill grace. Workers delete their Python environments, their
/tmp and an allocated home. The history, logs and a Unix account's home are kept.

The command waits, by default without a timeout, until each worker has confirmed
this or is DEAD. If it is interrupted, run it again. You cannot remove yourself
or the last operator. With --yes, the user is removed even if the preview fails.`,
		Example: "  hearth user remove ann --dry-run\n  hearth user remove ann --yes",
		Args:    oneUser,
		RunE:    func(cmd *cobra.Command, args []string) error { return f.run(cmd, s, args[0]) },
	}
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	f.cluster.Bind(cmd)
	f.out.Bind(cmd)
	return cmd
}

func (f *removeFlags) run(cmd *cobra.Command, s cmdutil.Streams, name string) error {
	call := func(ctx context.Context, c *cmdutil.Session) (any, func(io.Writer) error, error) {
		u, err := readUser(ctx, c, name, readTokens)
		if err != nil {
			return nil, nil, err
		}
		if err := u.checkNotSelf(c); err != nil {
			return nil, nil, err
		}
		v, previewErr := u.preview(ctx, c)
		if err := u.checkNotLastOperator(); err != nil {
			return nil, nil, err
		}
		switch {
		case previewErr != nil && f.yes && !f.dryRun:
			_, _ = fmt.Fprintf(s.Err, "hearth: warning: removing %s without a preview: %v\n", name, previewErr)
		case previewErr != nil:
			return nil, nil, fmt.Errorf("%w\nto remove %s without a preview, pass --yes", previewErr, name)
		case len(v.Steps) == 0: // a typo must not pass for a removal
			return nil, nil, fmt.Errorf("%w: user %s has nothing to remove: see hearth user list",
				model.ErrNotFound, name)
		case f.dryRun:
			return v, v.print, nil
		default:
			_ = v.print(s.Err)
		}
		if err := cmdutil.Confirm(s, f.yes, "user remove", "Remove "+name+"?"); err != nil {
			return nil, nil, err
		}
		dead, err := f.remove(cmd, s, c, name) //nolint:contextcheck // the prompt must not count against --timeout
		if err != nil {
			return nil, nil, fmt.Errorf("%w\nthe removal is incomplete: run hearth user remove %s again", err, name)
		}
		v.Removed, v.DeadWorkers = true, []model.WorkerID{}
		for _, w := range dead {
			v.DeadWorkers = append(v.DeadWorkers, w.ID)
		}
		_, table, err := cmdutil.Done("%s", removedText(name, dead))
		return v, table, err
	}
	return f.cluster.Call(cmd, s, f.out, call)
}

// preview completes u, which has only its tokens, and describes the removal.
func (u *userState) preview(ctx context.Context, c *cmdutil.Session) (RemovalView, error) {
	v := RemovalView{Version: api.ViewVersion, User: u.name, Steps: []string{}, Notes: []string{}}
	whole, err := readUser(ctx, c, u.name, readTokens, readCluster, readWork, readSaved)
	if err != nil {
		return v, err
	}
	*u = *whole
	hasRun, err := u.hasRunWork(ctx, c)
	if err != nil {
		return v, err
	}
	v.Steps, v.Notes = u.removalSteps(hasRun), u.notes()
	return v, nil
}

func removedText(name string, dead []api.WorkerView) string {
	if len(dead) == 0 {
		return "removed " + name
	}
	return fmt.Sprintf("removed %s, except on %s.\n"+
		"If such a host is only cut off, their processes run until it reconnects: power it off to end them now.\n"+
		"A worker that returns completes the removal before it runs any work of that name.",
		name, describeWorkers(dead))
}

// describeWorkers names the first few workers, with their states.
func describeWorkers(workers []api.WorkerView) string {
	const shown = 5
	var names []string
	for _, w := range workers[:min(len(workers), shown)] {
		names = append(names, fmt.Sprintf("%s (%s, %s)", w.ID, safetext.Line(w.Name), w.State))
	}
	if len(workers) > shown {
		names = append(names, fmt.Sprintf("%d more", len(workers)-shown))
	}
	return strings.Join(names, ", ")
}

func (v RemovalView) print(w io.Writer) error {
	_, _ = fmt.Fprintf(w, "Removing %s will:\n", v.User)
	for _, step := range v.Steps {
		_, _ = fmt.Fprintln(w, "  "+safetext.Line(step))
	}
	_, err := fmt.Fprintln(w, strings.Join(v.Notes, "\n"))
	return err
}

// remove returns the DEAD workers, which cannot confirm the removal. An interruption leaves less access, never more.
func (f *removeFlags) remove(
	cmd *cobra.Command, s cmdutil.Streams, c *cmdutil.Session, name string,
) ([]api.WorkerView, error) {
	ctx, cancel := f.cluster.RequestContext(cmd)
	defer cancel()
	if err := c.RemoveUser(ctx, name); err != nil {
		return nil, err
	}
	u, err := readUser(ctx, c, name, readSettings)
	if err != nil {
		return nil, err
	}
	for _, change := range u.settingChanges() {
		if err := c.SetSettings(ctx, map[string]string{change.name: change.value}); err != nil {
			return nil, err
		}
	}
	wait, stop := f.cluster.WaitContext(cmd)
	defer stop()
	return awaitRemoval(wait, s.Err, c, name)
}

// awaitRemoval waits until no worker that may be running has a process of the user, and returns the DEAD ones.
func awaitRemoval(ctx context.Context, progress io.Writer, c *cmdutil.Session, name string) ([]api.WorkerView, error) {
	began, awaited, shown := time.Now(), "the masters", ""
	for {
		var left leftovers
		err := c.ReadCurrent(ctx, func() (err error) {
			left, err = readLeftovers(ctx, c, name)
			return err
		})
		if err == nil {
			awaited = left.awaited()
			if awaited == "" {
				return left.dead, nil
			}
			if awaited != shown && time.Since(began) >= quietRemoval {
				shown = awaited
				_, _ = fmt.Fprintf(progress, "%s has no access any more; waiting for %s\n", name, awaited)
			}
			err = retry.Sleep(ctx, removalPoll)
		}
		if err != nil {
			return nil, fmt.Errorf("%s has no access any more, but their processes may still run: wait for %s: %w",
				name, awaited, err)
		}
	}
}

// leftovers are the places where a removed user may still have processes.
type leftovers struct {
	workers, dead []api.WorkerView
	drivers       []string
}

func readLeftovers(ctx context.Context, c *cmdutil.Session, name string) (left leftovers, err error) {
	unpurged, err := c.UnpurgedWorkers(ctx, name)
	if err != nil {
		return left, err
	}
	cluster, err := c.Workers(ctx)
	if err != nil {
		return left, err
	}
	for _, w := range cluster.Workers {
		switch {
		case !slices.Contains(unpurged, w.ID), w.State == model.WorkerLeft: // it has stopped all processes
		case w.State == model.WorkerDead:
			left.dead = append(left.dead, w)
		default:
			left.workers = append(left.workers, w)
		}
	}
	active, err := c.Jobs(ctx, api.JobsRequest{User: name, Brief: true})
	for _, job := range active.Jobs {
		if job.Killing {
			left.drivers = append(left.drivers, string(job.ID))
		}
	}
	return left, err
}

// awaited says what the removal waits for, or returns "".
func (l leftovers) awaited() string {
	isUnreachable := func(w api.WorkerView) bool { return w.State == model.WorkerUnreachable }
	switch {
	case slices.ContainsFunc(l.workers, isUnreachable):
		return describeWorkers(l.workers) + " to kill their processes, or to be declared DEAD"
	case len(l.workers) > 0:
		return describeWorkers(l.workers) + " to kill their processes; the worker's log has any error"
	case len(l.drivers) > 0:
		return "the exit of " + strings.Join(l.drivers, ", ")
	}
	return ""
}

func (u *userState) checkNotSelf(c *cmdutil.Session) error {
	own, err := config.ReadToken(c.Config.TokenFile)
	if slices.ContainsFunc(u.tokens, func(t api.TokenView) bool { return t.ID == model.HashBearer(own).ID() }) {
		return fmt.Errorf("%w: you are %s, and could not finish without your token: ask another operator",
			model.ErrRejected, u.name)
	}
	return err
}

// checkNotLastOperator assumes that tokens are required if u lacks the cluster's status.
func (u *userState) checkNotLastOperator() error {
	isLastOperator := slices.ContainsFunc(u.tokens, IsOperator) && !slices.ContainsFunc(u.otherTokens, IsOperator)
	needsOperator := u.tokensRequired() || u.cluster.Access == ""
	if isLastOperator && needsOperator {
		return fmt.Errorf("%w: %s is the last operator: first run hearth user add NAME --role operator",
			model.ErrRejected, u.name)
	}
	return nil
}

func (u *userState) tokensRequired() bool {
	return u.cluster.Access == api.AccessTLSToken || u.cluster.Access == api.AccessToken
}

func (u *userState) notes() []string {
	notes := []string{"Their history, their logs, and the home of a Unix account are kept."}
	if !u.tokensRequired() {
		notes = append(notes, "They can still connect, because the masters lack --tokens required. "+
			"If they have a certificate, run hearth operator ca revoke client/"+u.name+".")
	}
	for _, t := range u.otherTokens {
		if t.Active && t.CreatedBy == u.name {
			notes = append(notes, fmt.Sprintf("They created %s for %s (%s), which stays valid. "+
				"Replace it if they may have a copy.", t.ID, t.Name, t.Role))
		}
	}
	return notes
}

// removalSteps describes the removal of u. hasRun is the result of hasRunWork.
func (u *userState) removalSteps(hasRun bool) (steps []string) {
	for _, t := range u.tokens {
		steps = append(steps, fmt.Sprintf("revoke %s (%s) and end its sessions", t.ID, t.Role))
	}
	if _, signsOn := u.settings.Identity(u.name); signsOn {
		steps = append(steps, "end their single sign-on under this name")
	}
	for _, w := range u.work {
		steps = append(steps, fmt.Sprintf("kill %s (%s)", w.ID, w.Name))
	}
	if len(u.schedules) > 0 {
		steps = append(steps, "delete their schedules: "+strings.Join(u.schedules, ", "))
	}
	if len(u.secrets) > 0 {
		steps = append(steps, "delete their secrets: "+strings.Join(u.secrets, ", "))
	}
	if u.properties {
		steps = append(steps, "delete their saved Spark Connect properties")
	}
	if hasRun || len(u.work) > 0 {
		steps = append(steps, "delete their Python environments, their /tmp and an allocated home on each worker")
	}
	for _, change := range u.settingChanges() {
		steps = append(steps, change.text)
	}
	return steps
}

type settingChange struct{ text, name, value string }

func (u *userState) settingChanges() (changes []settingChange) {
	add := func(text, name, value string) { changes = append(changes, settingChange{text, name, value}) }
	for _, g := range u.settings.Groups {
		if slices.Contains(g.Members, u.name) {
			add("remove them from group "+g.Name, model.GroupSetting(g.Name, model.GroupMember, u.name), "false")
		}
		if slices.ContainsFunc(g.Users, func(grant model.Grant) bool { return grant.Name == u.name }) {
			setting := model.GroupSetting(g.Name, model.GroupUser, u.name)
			add("close their work to group "+g.Name, setting, string(model.AccessNone))
		}
	}
	for _, q := range u.settings.Queues {
		text := "remove them from queue " + q.Name
		others := slices.DeleteFunc(slices.Clone(q.Users), func(name string) bool { return name == u.name })
		rest := strings.Join(others, ",")
		if rest == "" && len(q.Groups) == 0 {
			text, rest = text+", which then admits "+noUser, noUser
		}
		if slices.Contains(q.Users, u.name) && rest != u.name {
			add(text, model.QueueSetting(q.Name, model.OptionUsers), rest)
		}
	}
	if slices.ContainsFunc(u.settings.Users, func(l model.UserLimits) bool { return l.Name == u.name }) {
		add("delete their limits", model.UserSetting(u.name, model.OptionExists), "false")
	}
	return changes
}
