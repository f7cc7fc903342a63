package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// NewKill returns the `hearth kill` command.
func NewKill(s cmdutil.Streams) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "kill {JOB... | --user NAME}",
		Short: "Stop running or waiting jobs",
		Long: `Kill jobs, or single executors (JOB/N). Processes get SIGTERM, then SIGKILL after
their kill grace (default: 10 seconds). A killed executor is replaced if its
job still needs it.

It prints "stopping" for what may still have processes. With --wait, it returns 0
once they have all exited, also those of the jobs that JOB replaces, and also if JOB
had already terminated. That has no time limit without --timeout (exit code 124).

JOB is an ID, a unique prefix of one, or the name of one of your jobs. If several
active jobs have that name, kill refuses to choose and lists their IDs.

In cluster mode, either ID kills the driver and its applications, and a supervised
driver is not restarted. An executor then needs the ID of its application, because
DRIVER/N and NAME/N are attempts, which cannot be killed on their own. A batch job
or service that a driver has submitted is a job of its own.

Nothing is killed unless all jobs are found. A prefix must contain at least one
digit. If one has already terminated, the others are still killed. The jobs are
killed in one step, so none of them starts on the cores that another one frees.

With --user, list all jobs of that user, including their Spark Connect server, and
kill them after a confirmation. The output names those that have ended meanwhile.`,
		Example: "  hearth kill etl.py\n" +
			"  hearth kill --wait clicks\n" +
			"  hearth kill app-20261130061500-0003/2\n" +
			"  hearth kill --user ann",
	}
	user := cmdutil.BindUser(cmd, "kill all jobs of this user")
	wait := cmd.Flags().Bool("wait", false, "wait until all processes have exited")
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt of --user")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case *user != "" && len(args) > 0:
			return errors.New("takes either IDs or --user")
		case *user != "":
			return nil
		}
		return cobra.MinimumNArgs(1)(cmd, args)
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record (default: names the calling user)")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		k := &killer{c: c, cmd: cmd, reason: reason, wait: *wait}
		var text string
		var err error
		if *user != "" {
			text, err = k.killWorkOf(ctx, s, user.String(), *yes)
		} else {
			text, err = k.killAll(ctx, args)
		}
		if err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("%s", text)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// Kill is `hearth kill ID` without flags. It returns the text to print.
func Kill(ctx context.Context, cmd *cobra.Command, c *cmdutil.Session, id string) (string, error) {
	return (&killer{c: c, cmd: cmd}).killAll(ctx, []string{id})
}

// KillInterrupted kills a submission although ctx is canceled, and returns the command's error.
func KillInterrupted(ctx context.Context, c *cmdutil.Session, id string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	target, err := findTarget(ctx, c, id)
	if err == nil {
		err = target.kill(ctx, "the submitting command was interrupted")
	}
	switch {
	case err == nil && target.hasStopped(ctx, c):
		err = fmt.Errorf("killed job %s", id)
	case err == nil:
		err = fmt.Errorf("stopping job %s%s", id, hintWait)
	case !errors.Is(err, model.ErrEnded):
		err = fmt.Errorf("job %s may still be active: %w; stop it with hearth kill %[1]s", id, err)
	}
	return &cmdutil.ExitError{Code: cmdutil.ExitKilled, Err: fmt.Errorf("interrupted: %w", err)}
}

// killer is one run of `hearth kill`. Its kill methods return the text to print.
type killer struct {
	c      *cmdutil.Session
	cmd    *cobra.Command
	reason string
	wait   bool
}

// hintWait follows the list of what is stopping.
const hintWait = "; hearth kill --wait waits for the exit"

// manyIDs is the number of arguments from which a list of the active jobs replaces a lookup of each. The list saves
// round trips, but its cost to the master grows with the queue, whereas that of a lookup does not.
const manyIDs = 100

// maxNamedKills is the number of killed jobs that the output names. It counts the rest.
const maxNamedKills = 100

// killAll resolves all IDs before it kills anything, so that a typo has no effect.
//
//nolint:contextcheck // each request has its own timeout
func (k *killer) killAll(ctx context.Context, ids []string) (string, error) {
	active := map[string]*api.JobView{}
	if len(ids) >= manyIDs {
		list, err := k.c.Jobs(ctx, api.JobsRequest{Brief: true})
		if err != nil {
			return "", err
		}
		for i := range list.Jobs {
			active[string(list.Jobs[i].ID)] = &list.Jobs[i]
		}
	}
	targets := make([]*killTarget, len(ids))
	for i, id := range ids {
		if job, ok := active[id]; ok {
			targets[i] = jobTarget(k.c, job)
			continue
		}
		err := k.request(func(ctx context.Context) (err error) {
			targets[i], err = findTarget(ctx, k.c, id)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	text, err := k.killTargets(targets, k.wait)
	if err != nil || !k.wait {
		return text, err
	}
	return text, k.await(func(ctx context.Context) error {
		for _, v := range targets {
			if !v.stopping && len(v.job.Replaces) == 0 { // only a job can be known to have stopped
				continue
			}
			if err := v.awaitExit(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

//nolint:contextcheck // the prompt must not count against --timeout
func (k *killer) killWorkOf(ctx context.Context, s cmdutil.Streams, user string, yes bool) (string, error) {
	targets, err := confirmUserTargets(ctx, s, k.c, user, yes)
	if err != nil {
		return "", err
	}
	text := user + " has no active jobs"
	if len(targets) > 0 {
		text, err = k.killTargets(targets, true)
	}
	if err != nil || !k.wait {
		return text, err
	}
	return text, k.awaitStopping(user)
}

// killTargets continues after a target that cannot be killed. One that has already terminated is an error unless
// mayHaveEnded is set. With --wait, the text is the one to print after the wait.
func (k *killer) killTargets(targets []*killTarget, mayHaveEnded bool) (string, error) {
	var killed, stopping, ended, notes []string
	queued := k.nameQueued(targets) // before the kill, which lets the first of them start
	sendErr := k.send(targets)
	errs := []error{sendErr}
	for _, v := range targets {
		hasEnded := errors.Is(v.err, model.ErrEnded)
		if hasEnded {
			v.was = cmp.Or(v.was, "terminated")
		}
		name := v.id
		if v.was != "" {
			name += " (already " + v.was + ")"
		}
		switch {
		case !v.sent:
			continue
		case hasEnded && !mayHaveEnded:
			errs = append(errs, fmt.Errorf("cannot kill %s: it is already %s", v.id, v.was))
			continue
		case hasEnded:
			ended = append(ended, name)
		case v.err != nil:
			errs = append(errs, v.err)
			continue
		case v.stopping && !k.wait:
			stopping = append(stopping, name)
		default:
			killed = append(killed, name)
		}
		if v.note != "" && !slices.Contains(notes, v.note) {
			notes = append(notes, v.note)
		}
	}
	if len(ended) > 0 { // all are named, because their owner may have to undo what they did
		notes = slices.Insert(notes, 0, "too late for "+strings.Join(ended, ", "))
	}
	if err := errors.Join(errs...); err != nil {
		if names := slices.Concat(killed, stopping); len(names) > 0 {
			err = fmt.Errorf("%w; told to stop: %s", err, model.JoinFirst(names, maxNamedKills))
		}
		if len(ended) > 0 {
			err = fmt.Errorf("%w; %s", err, notes[0])
		}
		return "", err
	}
	var parts []string
	if len(killed) > 0 {
		parts = append(parts, "killed "+model.JoinFirst(killed, maxNamedKills))
	}
	if len(stopping) > 0 {
		parts = append(parts, "stopping "+model.JoinFirst(stopping, maxNamedKills)+hintWait)
	}
	return strings.Join(slices.Concat(parts, notes, queued), "; "), nil
}

// nameQueued names the due times that wait behind the targets, and that their schedules will now start.
func (k *killer) nameQueued(targets []*killTarget) (notes []string) {
	names := map[string][]string{} // by user
	for _, v := range targets {
		if v.job != nil && v.job.Scheduled {
			names[v.job.User] = append(names[v.job.User], v.job.Name)
		}
	}
	for _, user := range slices.Sorted(maps.Keys(names)) {
		var list api.SchedulesView
		_ = k.request(func(ctx context.Context) (err error) { // the kill matters more than the note
			list, err = k.c.Schedules(ctx, api.SchedulesRequest{User: user})
			return err
		})
		for _, s := range list.Schedules {
			if len(s.Queued) > 0 && !s.Paused && slices.Contains(names[user], s.Name) {
				notes = append(notes, fmt.Sprintf("%s now starts %s: %s", safetext.Line(s.Name),
					model.Plural(len(s.Queued), "queued due time"), model.JoinFirst(s.Queued, cmdutil.MaxNamedSteps)))
			}
		}
	}
	return notes
}

// await calls wait with a context of its own, which has no deadline unless --timeout was passed.
func (k *killer) await(wait func(context.Context) error) error {
	flags := cmdutil.ClusterFlags{Timeout: cmdutil.TimeoutOf(k.cmd)}
	ctx, cancel := flags.WaitContext(k.cmd)
	defer cancel()
	err := wait(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("processes may still run %s after the kill: %w", model.FormatDuration(flags.Timeout), err)
		return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
	}
	return err
}

// awaitStopping waits for a user's jobs whose processes are stopping, also if they were killed earlier.
func (k *killer) awaitStopping(user string) error {
	return k.await(func(ctx context.Context) error {
		var list api.JobsResponse
		err := k.c.ReadCurrent(ctx, func() (err error) {
			list, err = k.c.Jobs(ctx, api.JobsRequest{All: true, User: user, Stopping: true, Brief: true})
			return err
		})
		if err != nil {
			return err
		}
		var ids []model.JobID
		for _, job := range list.Jobs {
			lingers := job.Terminal && job.Stopping > 0
			if job.Killing || lingers {
				ids = append(ids, job.ID)
			}
		}
		return awaitStopped(ctx, k.c, ids)
	})
}

// awaitStopped blocks until the jobs have no process.
func awaitStopped(ctx context.Context, c *cmdutil.Session, ids []model.JobID) error {
	for _, id := range ids {
		// A job expires from the history only after its last exit.
		if _, err := c.WaitStopped(ctx, id); err != nil && !errors.Is(err, model.ErrNotFound) {
			return err
		}
	}
	return nil
}

// confirmUserTargets lists a user's jobs, and asks whether to kill them.
func confirmUserTargets(
	ctx context.Context, s cmdutil.Streams, c *cmdutil.Session, user string, yes bool,
) (targets []*killTarget, err error) {
	var list []api.JobView
	err = c.ReadCurrent(ctx, func() (err error) {
		list, err = c.WorkOf(ctx, user)
		return err
	})
	if err != nil || len(list) == 0 {
		return nil, err
	}
	t := cmdutil.NewTable(s.Err, "ID", "NAME").Abbreviate("NAME")
	for i := range list {
		t.Row(string(list[i].ID), list[i].Name)
		targets = append(targets, jobTarget(c, &list[i]))
	}
	_ = t.Flush()
	return targets, cmdutil.Confirm(s, yes, "kill --user", "Kill these jobs?")
}

// killTarget is a resolved job or executor.
type killTarget struct {
	id        string
	job       *api.JobView // as it was resolved; nil for an executor
	was       string       // terminal state, if it has already terminated
	note      string       // what the kill leaves in place
	kill      func(ctx context.Context, why string) error
	awaitExit func(ctx context.Context) error
	killOutcome
}

// cutProcess splits JOB/N. Other slashes belong to the name of the job, unless they follow a full ID.
func cutProcess(text string) (job, number string, found bool) {
	job, number, found = strings.Cut(text, "/")
	if _, err := model.JobID(job).Number(); err == nil {
		return job, number, found
	}
	i := strings.LastIndex(text, "/")
	if _, err := strconv.ParseUint(text[i+1:], 10, 32); i < 0 || err != nil {
		return text, "", false
	}
	return text[:i], text[i+1:], true
}

// findTarget resolves JOB or JOB/N.
func findTarget(ctx context.Context, c *cmdutil.Session, text string) (*killTarget, error) {
	id, number, single := cutProcess(text)
	job, wholeText, err := jobwatch.FindJobOrParent(ctx, c, api.JobRequest{ID: text, Unique: true, Brief: true}, id)
	if err != nil {
		return nil, err
	}
	if single && !wholeText {
		return findExecutor(c, job, id, number)
	}
	return jobTarget(c, &job), nil
}

func jobTarget(c *cmdutil.Session, job *api.JobView) *killTarget {
	target := &killTarget{id: string(job.ID), job: job}
	target.awaitExit = func(ctx context.Context) error {
		return awaitStopped(ctx, c, append([]model.JobID{job.ID}, job.Replaces...))
	}
	if job.Terminal {
		target.was = string(job.State)
	}
	if job.Scheduled {
		target.note = fmt.Sprintf("schedule %s stays: to stop it, use `hearth schedule pause %s`",
			safetext.Line(job.Name), cmdutil.ScheduleArguments(*job))
	}
	target.kill = func(ctx context.Context, why string) error { return c.KillJob(ctx, job.ID, why) }
	return target
}

// findExecutor resolves id/number within the job that id stands for.
func findExecutor(c *cmdutil.Session, job api.JobView, id, number string) (*killTarget, error) {
	ref, err := model.ParseExecutorRef(string(job.ID) + "/" + number)
	if err != nil {
		return nil, cmdutil.Usagef("%w", err)
	}
	if job.Driver != nil {
		ref.Job, err = jobwatch.NamedApp(job, id)
		if err != nil {
			return nil, err
		}
		if ref.Job == "" {
			return nil, refuseAttempt(job, id, ref.Executor)
		}
	}
	i := slices.IndexFunc(job.Executors, func(e api.ExecutorView) bool { return jobwatch.RefOf(e) == ref })
	if i < 0 {
		return nil, fmt.Errorf("%w: executor %s/%s", model.ErrNotFound, id, number)
	}
	found := job.Executors[i]
	target := &killTarget{id: ref.String()}
	if found.Terminal {
		target.was = found.ShownState()
	}
	target.awaitExit = func(ctx context.Context) error { return c.WaitExited(ctx, ref) }
	target.kill = func(ctx context.Context, why string) error {
		if found.Terminal {
			return model.ErrEnded
		}
		req := api.KillExecutorsRequest{App: ref.Job, Executors: []model.ExecutorID{ref.Executor}, Reason: why}
		return c.KillExecutors(ctx, req)
	}
	return target, nil
}

// refuseAttempt returns the error for id/n, where id stands for the driver of job.
func refuseAttempt(job api.JobView, id string, n model.ExecutorID) error {
	fix := fmt.Sprintf("to kill the job, use `hearth kill %s`", job.ID)
	for _, e := range slices.Backward(job.Executors) {
		if e.ID == n && !e.Terminal {
			fix = fmt.Sprintf("to kill executor %d, use `hearth kill %s`; %s", n, jobwatch.RefOf(e), fix)
			break
		}
	}
	return cmdutil.Usagef("%s/%d is an attempt of a driver, which cannot be killed on its own; %s", id, n, fix)
}
