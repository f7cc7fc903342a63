package job

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/logline"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// observer is the part of client.Client that diagnoses a stall.
type observer interface {
	waiter
	Staleness(ctx context.Context) (api.Staleness, error)
	Status(ctx context.Context) (api.ClusterView, error)
}

// reportStalls tells the user in the background why a wait makes no progress: the cluster has no
// leader, the job has started but none of it runs now, or a driver has none of the executors that
// it waits for. The streams must be serialized.
func reportStalls(ctx context.Context, c observer, s cmdutil.Streams, id string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		var repeats logline.Repeats
		for delay := firstNotice; retry.Sleep(ctx, delay) == nil; delay = nextNotice {
			if text := stall(ctx, c, id); text != "" && ctx.Err() == nil && repeats.Allow(text) {
				_, _ = fmt.Fprintf(s.Err, "hearth: still waiting for %s: %s\n", id, text)
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// stall describes what blocks the job, or returns "".
func stall(ctx context.Context, c observer, id string) string {
	ctx, cancel := context.WithTimeout(ctx, nextNotice)
	defer cancel()
	st, err := c.Staleness(ctx)
	if err != nil {
		return "cannot query the cluster: " + err.Error()
	}
	if st.LeaderlessFor >= time.Second.Milliseconds() { // longer than an election
		if v, err := c.Status(ctx); err == nil {
			return fmt.Sprintf("%s has no leader: %s", v.Staleness.Master, v.Quorum())
		}
	}
	v, err := c.WaitJob(ctx, model.JobID(id), 0)
	p := progressOf(v)
	if text := p.pythonBuild(); text != "" {
		return text
	}
	isActive := func(e api.ExecutorView) bool { return !e.Terminal }
	if err != nil || !p.placed { // awaitPlacement reports on a job that has not started
		return ""
	}
	running := slices.ContainsFunc(p.executors, isActive)
	if running && !model.IsDriver(model.JobID(id)) {
		return ""
	}
	why, err := c.Why(ctx, id)
	hasExecutors := running && why.Live > 0 // Live counts the executors of a running driver's applications
	if err != nil || !why.Waiting || hasExecutors {
		return ""
	}
	return why.Text
}

// pythonBuild says where a process waits for its Python environment, or returns "".
func (p progress) pythonBuild() string {
	for _, e := range p.executors {
		if e.State == model.ExecutorLaunching && e.PID == 0 && e.Reason == model.PreparingPython {
			return e.Reason + " on " + e.ShownWorker()
		}
	}
	return ""
}

// serialized returns streams that are safe for concurrent use. They have one lock, because they may
// share a terminal.
func serialized(s cmdutil.Streams) cmdutil.Streams {
	var mu sync.Mutex
	return s.Wrap(func(w io.Writer) io.Writer { return lockedWriter{&mu, w} })
}

type lockedWriter struct {
	mu *sync.Mutex
	w  io.Writer
}

func (l lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}
