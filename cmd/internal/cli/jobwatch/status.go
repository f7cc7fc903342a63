package jobwatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/logline"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const (
	// livePoll is how often the live line of a terminal is updated.
	livePoll = time.Second
	// Without a live line, the status is polled after firstNotice, and then every nextNotice.
	firstNotice = 2 * time.Second
	nextNotice  = 10 * time.Second
	// maxProgressPause is the longest time between plain lines about a job that makes progress.
	maxProgressPause = 5 * time.Minute
)

// observer is the part of client.Client that finds out what a job is doing.
type observer interface {
	Waiter
	cmdutil.LogReader
	Staleness(ctx context.Context) (api.Staleness, error)
	Status(ctx context.Context) (api.ClusterView, error)
}

// status is what a job is doing at one moment.
type status struct {
	brief string // for the live line, if that differs from text
	text  string // for a plain line; empty if there is nothing worth printing

	blocked bool // text says why the job makes no progress
	queued  bool // the job has not been placed yet
	never   bool // waiting will not help
}

// statusOf queries the cluster. It blocks for at most nextNotice.
func statusOf(ctx context.Context, c observer, id string) status {
	ctx, cancel := context.WithTimeout(ctx, nextNotice)
	defer cancel()
	st, err := c.Staleness(ctx)
	if err != nil {
		return status{blocked: true, text: "cannot query the cluster: " + err.Error()}
	}
	if st.LeaderlessFor >= time.Second.Milliseconds() { // longer than an election
		if v, err := c.Status(ctx); err == nil {
			return status{blocked: true, text: fmt.Sprintf("%s has no leader: %s", v.Staleness.Master, v.Quorum())}
		}
	}
	v, err := c.WaitJob(ctx, model.JobID(id), 0)
	if err != nil || v.Terminal { // the caller's own wait reports both
		return status{}
	}
	p := ProgressOf(v)
	if text := p.PythonBuild(); text != "" {
		return status{blocked: true, text: text}
	}
	if waiting, ok := waitStatus(ctx, c, p); ok {
		return waiting
	}
	if text := cmdutil.DriverProgress(ctx, c, p.Executors); text != "" {
		return status{text: text}
	}
	if v.Completions > 1 {
		return status{text: fmt.Sprintf("%d/%d completed, %d running", v.Completed, v.Completions, v.Running)}
	}
	return status{brief: "running"}
}

// waitStatus explains why none of a job's processes runs, or why its driver has none of the executors that it wants.
// It returns false if neither is the case.
func waitStatus(ctx context.Context, c Waiter, p Progress) (status, bool) {
	running := slices.ContainsFunc(p.Executors, func(e api.ExecutorView) bool { return !e.Terminal })
	if running && !model.IsDriver(model.JobID(p.ID)) {
		return status{}, false
	}
	why, err := c.Why(ctx, p.ID)
	hasExecutors := running && why.Live > 0 // Live counts the executors of a running driver's applications
	waits := why.Waiting && !hasExecutors
	if p.Placed && !waits {
		return status{}, false
	}
	s := status{blocked: true, queued: !p.Placed, never: why.Never, text: cmp.Or(why.Text, "not waiting")}
	if err != nil {
		s.text = "reason unavailable: " + err.Error()
	} else if s.never && s.queued {
		s.text = "it cannot start on this cluster as it is: " + s.text
	}
	s.brief = "waiting: " + cmp.Or(why.Summary, s.text)
	if running {
		s.brief = "waiting for executors: " + cmp.Or(why.Summary, s.text)
	}
	return s, true
}

// PythonBuild says where a process waits for its Python environment, or returns "".
func (p Progress) PythonBuild() string {
	for _, e := range p.Executors {
		if e.State == model.ExecutorLaunching && e.PID == 0 && strings.HasPrefix(e.Reason, model.PreparingPython) {
			return e.Reason + " on " + e.ShownWorker()
		}
	}
	return ""
}

// cachedWhy reuses the explanation of one job for nextNotice while that job has executors. The status then ignores
// the explanation, which can cost a master a visit of all workers and jobs.
type cachedWhy struct {
	observer
	last api.Why
	at   time.Time
}

func (c *cachedWhy) Why(ctx context.Context, id string) (api.Why, error) {
	if c.last.Live > 0 && time.Since(c.at) < nextNotice {
		return c.last, nil
	}
	why, err := c.observer.Why(ctx, id)
	c.last, c.at = why, time.Now()
	return why, err
}

// StatusReporter shows the status of a job while a command waits for it: in the live line of a terminal, and
// otherwise in an occasional plain line.
type StatusReporter struct {
	Out  *Console
	ID   string
	Hint string // follows the first plain line about a queued job
	// OnlyBlocked omits plain lines about progress, for a command whose output is a log.
	OnlyBlocked bool

	// The durations count from the start of the reporter.
	unblockedAt  time.Duration // the last poll at which the job was not blocked
	explained    bool          // a terminal has got the whole reason since then
	repeats      logline.Repeats
	lastProgress string
	progressDue  time.Duration
}

// Start reports in the background. stop removes the live line, and may be called repeatedly.
func (r *StatusReporter) Start(ctx context.Context, c observer) (stop func()) {
	delay, interval, show := firstNotice, nextNotice, r.showPlain
	if r.Out.HasLiveLine() {
		delay, interval, show = livePoll, livePoll, r.showLive
	}
	c = &cachedWhy{observer: c}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer r.Out.setLive("")
		for began := time.Now(); retry.Sleep(ctx, delay) == nil; delay = interval {
			s := statusOf(ctx, c, r.ID)
			if ctx.Err() == nil {
				show(s, time.Since(began))
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// showLive updates the live line. The reason for a wait rarely fits there, so a lasting wait also gets one plain line.
func (r *StatusReporter) showLive(s status, now time.Duration) {
	line := safetext.Line(cmp.Or(s.brief, s.text))
	if line != "" {
		line = fmt.Sprintf("[%s] %s", cmdutil.Span(now.Truncate(time.Second)), line)
	}
	r.Out.setLive(line)
	if !s.blocked {
		r.unblockedAt, r.explained = now, false
		return
	}
	lasts := s.never || now-r.unblockedAt >= nextNotice
	if lasts && !r.explained {
		r.explained = true
		r.print(s, now)
	}
}

// showPlain prints a new reason for a wait immediately, and progress ever more rarely as the job gets older.
func (r *StatusReporter) showPlain(s status, now time.Duration) {
	if s.blocked {
		if r.repeats.Allow(s.text) {
			r.lastProgress = ""
			r.print(s, now)
		}
		return
	}
	isNew := s.text != "" && s.text != r.lastProgress
	if isNew && now >= r.progressDue && !r.OnlyBlocked && !r.Out.isMidLine() {
		r.lastProgress, r.progressDue = s.text, now+min(now/2, maxProgressPause)
		r.print(s, now)
	}
}

func (r *StatusReporter) print(s status, now time.Duration) {
	subject := "job " + r.ID
	if s.queued {
		subject += " is WAITING for " + cmdutil.Span(now)
	}
	r.Out.EndLine()
	_, _ = fmt.Fprintf(r.Out.Err, "hearth: %s: %s\n", subject, safetext.Line(s.text))
	if s.queued && r.Hint != "" {
		_, _ = fmt.Fprintln(r.Out.Err, "hearth: "+r.Hint)
		r.Hint = ""
	}
}
