package logs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	// searchReads limits the concurrent reads of a search. All may go to one worker; see followPerWorker.
	searchReads = 16
	// searchAhead is how many processes may be read before an earlier one is printed.
	searchAhead = 256
	// searchHeldBytes is how much of its matches such a process holds, before its read has to wait.
	searchHeldBytes = 256 << 10
	// searchWarnings is the number of processes whose warnings are printed. The others are counted.
	searchWarnings = 10
	// searchTimeouts is how many reads from one worker may time out, before its other processes are skipped.
	searchTimeouts = 16
	// newAppPoll is how often a followed job is checked for new applications.
	newAppPoll = 2 * time.Second
	// firstAppWithin is how soon after a driver's start an application must register to count as its first.
	firstAppWithin = time.Minute
)

// searchClient is the part of client.Client that a search needs.
type searchClient interface {
	cmdutil.LogReader
	jobwatch.Waiter
	Job(ctx context.Context, req api.JobRequest) (api.JobView, error)
	Staleness(ctx context.Context) (api.Staleness, error)
	Jobs(ctx context.Context, req api.JobsRequest) (api.JobsResponse, error)
	Settings(ctx context.Context) (model.Settings, error)
}

// logSearch is one run of `hearth logs --grep`. It filters in the client, so a pattern costs the masters nothing.
type logSearch struct {
	c       searchClient
	s       cmdutil.Streams // serialized
	pattern *regexp.Regexp
	options logOptions

	tail    logTail
	matched atomic.Bool

	mu       sync.Mutex
	timeouts map[model.WorkerID]int // evicted processes count under ""

	// What was searched. Only the process whose turn it is to print may change these.
	searched   int
	cut        []model.ExecutorRef // processes with a log longer than tail.bytes
	incomplete int                 // processes with missing output

	appsExpired bool // the job may have had applications of which no record is left
}

// run searches target, and returns the command's error.
func (g *logSearch) run(ctx context.Context, target Target) error {
	parts, err := g.partsOf(ctx, target)
	if err != nil {
		return jobwatch.FaultCode(true, jobwatch.MarkUnreachable(err))
	}
	all := listProcesses(parts, target.Chosen)
	if len(all) == 0 && !g.options.follow {
		return jobwatch.FaultCode(target.Chosen.Only, noProcesses(parts[0], target.Chosen))
	}

	// With --follow, the active processes are left to the followers.
	list := all
	if g.options.follow {
		list = slices.DeleteFunc(slices.Clone(all), func(p logsearch.Process) bool { return !p.View().Terminal })
	}
	var omitted []logsearch.Process
	g.tail = g.options.tail
	if !g.options.hasTail {
		list, omitted = logsearch.Prefer(list, searchProcesses)
		g.tail.bytes = shareOfSearch((len(all) - len(omitted)) * g.options.countStreams())
	}
	err = g.searchAll(ctx, list)
	g.report(list, omitted)
	cut, incomplete := len(g.cut) > 0, g.incomplete > 0 || len(omitted) > 0 || g.appsExpired

	theOnlyOneHasEnded := target.Chosen.Only && len(list) == 1
	if err == nil && g.options.follow && !theOnlyOneHasEnded {
		out := g.printer(g.c, g.s.Out, g.s.Err)
		err = g.follow(ctx, out, target, parts)
		cut = cut || out.cut.Load()
		incomplete = incomplete || out.incomplete.Load()
	}

	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		timeout := model.FormatDuration(g.options.timeout)
		err = fmt.Errorf("the search of %s has not ended after %s", parts[0].ID, timeout)
		return &cmdutil.ExitError{Code: cmdutil.ExitTimeout, Err: err}
	case err != nil:
		return jobwatch.FaultCode(true, err)
	case g.matched.Load():
		return nil
	case incomplete || cut:
		return jobwatch.FaultCode(true, errors.New("no match, but not everything was searched; see the warnings above"))
	}
	return cmdutil.Exit(cmdutil.ExitFailed)
}

// partsOf returns the driver and the applications that target covers, in the order of listProcesses.
func (g *logSearch) partsOf(ctx context.Context, target Target) ([]jobwatch.Progress, error) {
	if !target.wholeClusterJob() {
		return []jobwatch.Progress{target.Named}, nil
	}
	// The merged view does not say how many executors each application has evicted.
	driver := target.Job
	parts := make([]jobwatch.Progress, 1+len(driver.Apps))
	parts[0] = jobwatch.ProgressOf(target.Job)
	submitted := make([]string, len(driver.Apps)) // empty for an application that has just left the history
	// Without TLS, the applications can have another user than their driver.
	user := driver.User
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(searchReads)
	for i, id := range driver.Apps {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(groupCtx, g.options.timeout)
			defer cancel()
			app, err := g.c.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
			if errors.Is(err, model.ErrNotFound) {
				parts[1+i] = jobwatch.Progress{ID: string(id), Terminal: true}
				return nil
			}
			parts[1+i], submitted[i] = jobwatch.ProgressOf(app), app.SubmittedAt
			if i == 0 {
				user = app.User
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	if slices.Contains(submitted, "") {
		g.appsExpired = true
		return parts, nil
	}
	var err error
	g.appsExpired, err = g.earlierAppsExpired(ctx, user, driver.StartedAt, submitted)
	return parts, err
}

// earlierAppsExpired reports whether a driver may have had applications before those that it lists. A driver does
// not count its applications, so this asks whether the history has dropped the user's records since the
// driver's start. submitted has the times of the listed applications, oldest first.
func (g *logSearch) earlierAppsExpired(ctx context.Context, user, startedAt string, submitted []string) (bool, error) {
	started, err := time.Parse(time.RFC3339, startedAt)
	if err != nil {
		return false, nil // the driver has never started
	}
	if len(submitted) > 0 && submitted[0] < model.RFC3339(started.Add(firstAppWithin).UnixMilli()) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.options.timeout)
	defer cancel()
	history, err := g.c.Jobs(ctx, api.JobsRequest{All: true, User: user, Page: api.Page{PageSize: 1}})
	if err != nil {
		return false, err
	}
	if history.OldestAt != "" && history.OldestAt < startedAt {
		return false, nil
	}
	if history.HistoryFull {
		return true, nil
	}
	settings, err := g.c.Settings(ctx)
	return time.Since(started).Milliseconds() > settings.HistoryRetentionMs, err
}

// printer returns a logPrinter that writes the matches of both streams to out. It omits the worker's header, in
// which the command line would match.
func (g *logSearch) printer(c cmdutil.LogReader, out, notices io.Writer) *logPrinter {
	l := &logPrinter{c: c, notices: notices, tail: g.tail, bare: true, pattern: g.pattern}
	out = flagWriter{written: &g.matched, w: out}
	l.stdout, l.stderr = g.options.selectStreams(out, out)
	return l
}

// lineMatcher is a writer that passes on the matching lines of one stream, each with a prefix.
type lineMatcher struct {
	search  logsearch.Matcher
	offset  int64
	matches bytes.Buffer
	out     io.Writer // gets only whole lines
}

func newLineMatcher(pattern *regexp.Regexp, prefix string, out io.Writer) *lineMatcher {
	m := &lineMatcher{out: out}
	m.search.Pattern = logsearch.Regexp(pattern)
	m.search.Found = func(hit logsearch.Hit) { m.matches.WriteString(prefix + hit.String() + "\n") }
	return m
}

func (m *lineMatcher) Write(p []byte) (int, error) {
	m.search.Add(m.offset, p)
	m.offset += int64(len(p))
	_, err := m.matches.WriteTo(m.out)
	return len(p), err
}

// flush searches the unfinished line. Call it at the end of the stream and at a gap.
func (m *lineMatcher) flush() error {
	m.search.Flush()
	_, err := m.matches.WriteTo(m.out)
	return err
}

// flagWriter notes that something was written.
type flagWriter struct {
	written *atomic.Bool
	w       io.Writer
}

func (f flagWriter) Write(p []byte) (int, error) {
	f.written.Store(true)
	return f.w.Write(p)
}

// searchAll reads the processes concurrently, and prints their matches and warnings in the order of list.
func (g *logSearch) searchAll(ctx context.Context, list []logsearch.Process) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(searchAhead)
	reads := make(chan struct{}, searchReads)
	turn := make(chan struct{})
	close(turn)
	for _, p := range list {
		reads <- struct{}{} // in order, so that the process whose turn it is never waits for later ones
		if groupCtx.Err() != nil {
			break
		}
		out := &turnWriter{w: g.s.Out, turn: turn, canceled: groupCtx.Done()}
		next := make(chan struct{})
		turn = next
		group.Go(func() error {
			var warnings bytes.Buffer
			l := g.printer(g.c, out, &warnings)
			err := g.read(groupCtx, l, p.View())
			<-reads
			if err != nil {
				return err
			}
			if err := out.flush(); err != nil {
				return err
			}
			g.count(p, l, warnings.Bytes())
			close(next)
			return nil
		})
	}
	err := group.Wait()
	if g.searched < len(list) && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// read searches one process. It returns only an error that must end the search, and reports others through l.
func (g *logSearch) read(ctx context.Context, l *logPrinter, e api.ExecutorView) error {
	g.mu.Lock()
	hung := g.timeouts[e.Worker] >= searchTimeouts
	g.mu.Unlock()
	if hung {
		l.missing(e, errors.New("skipped, because too many earlier reads have timed out"))
		return nil
	}
	err := l.printUnlessSilent(ctx, g.c, e, g.options.timeout)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if fatal(err) {
		return err
	}
	if errors.Is(err, errLogIdle) {
		g.mu.Lock()
		g.timeouts[e.Worker]++
		g.mu.Unlock()
	}
	l.missing(e, err)
	return nil
}

// count records that l has searched p, and prints its warnings.
func (g *logSearch) count(p logsearch.Process, l *logPrinter, warnings []byte) {
	g.searched++
	if l.cut.Load() {
		g.cut = append(g.cut, p.Ref)
	}
	if !l.incomplete.Load() {
		return
	}
	g.incomplete++
	if g.incomplete <= searchWarnings {
		_, _ = g.s.Err.Write(warnings)
	}
}

// report says what was not searched, and how to search it.
func (g *logSearch) report(list, omitted []logsearch.Process) {
	warn := func(format string, args ...any) {
		_, _ = fmt.Fprintf(g.s.Err, "hearth: warning: "+format+"\n", args...)
	}
	if g.appsExpired {
		warn("the job is older than the history, so the search omits any of its applications whose records " +
			"have expired (history_retention, history_max_records)")
	}
	if g.incomplete > searchWarnings {
		warn("the output of %d more processes is missing or incomplete", g.incomplete-searchWarnings)
	}
	if g.searched < len(list) {
		warn("stopped at %s, after %d of %d processes", list[g.searched].Ref, g.searched, len(list))
	}
	if n := len(omitted); n > 0 {
		warn("the search is limited to %d of %d processes, the failed, running and newest ones; "+
			"it omits %d between %s and %s", len(list), len(list)+n, n, omitted[0].Ref, omitted[n-1].Ref)
	}
	if n := len(g.cut); n > 0 {
		warn("searched only the last %s of each log, which omits earlier output of %d of %d processes, such as %s",
			formatBytes(g.tail.bytes), n, g.searched, g.cut[0])
	}
	if len(omitted) > 0 || len(g.cut) > 0 {
		_, _ = fmt.Fprintln(g.s.Err, "hearth: to search all output of all processes, use --tail all")
	}
}

// follow searches the processes that had not terminated in parts, and all later ones.
func (g *logSearch) follow(ctx context.Context, out *logPrinter, target Target, parts []jobwatch.Progress) error {
	group, ctx := errgroup.WithContext(ctx)
	started := map[string]bool{}
	start := func(p jobwatch.Progress) {
		if started[p.ID] {
			return
		}
		started[p.ID] = true
		chosen := target.Chosen
		chosen.except, chosen.allNew = p.TerminatedIDs(), !p.Placed
		hasActive := slices.ContainsFunc(p.Executors, func(e api.ExecutorView) bool { return !e.Terminal })
		if !p.Terminal || hasActive || chosen.Only {
			group.Go(func() error {
				_, err := follow(ctx, g.c, out, p.ID, chosen)
				return err
			})
		}
	}
	for _, p := range parts {
		start(p)
	}
	group.Go(func() error {
		for job := target.Job; target.wholeClusterJob() && !job.Terminal; {
			if err := retry.Sleep(ctx, newAppPoll); err != nil {
				return err
			}
			var err error
			job, err = g.c.Job(ctx, api.JobRequest{ID: string(job.ID)})
			if err != nil {
				return err
			}
			for _, id := range job.Apps {
				start(jobwatch.Progress{ID: string(id)})
			}
		}
		return nil
	})
	return group.Wait()
}

// turnWriter holds back the matches of a process until all earlier processes are printed.
type turnWriter struct {
	w              io.Writer
	turn, canceled <-chan struct{}
	held           bytes.Buffer
}

func (t *turnWriter) Write(p []byte) (int, error) {
	t.held.Write(p)
	select {
	case <-t.turn:
	default:
		if t.held.Len() < searchHeldBytes {
			return len(p), nil
		}
	}
	return len(p), t.flush()
}

// flush waits for the turn, and writes what is held.
func (t *turnWriter) flush() error {
	select {
	case <-t.turn:
	case <-t.canceled:
		return context.Canceled
	}
	if _, err := t.held.WriteTo(t.w); err != nil {
		return fmt.Errorf("%w: %w", errLocalWrite, err)
	}
	return nil
}
