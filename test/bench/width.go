package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/security/tlsconf"
)

// The targets of Width. Each is the highest ratio of CPU times that meets it.
const (
	statusOverShortQueue = 3
	killOverShortQueue   = 2
	downloadOverTar      = 8
	indexOverCopy        = 2
	unchangedOverHash    = 3
	twoWordsOverOne      = 2
)

const (
	widthCores            = 2
	shortQueue, longQueue = 100, 2400
	killsPerRun           = 3
	manyKills             = 40
)

// WidthConfig configures Width.
type WidthConfig struct {
	Rig
	Only string // the name of the one part to run, or empty for all
}

// Width measures the CPU time of everyday commands on large inputs, against standard tools or against the same command
// on a small input. It needs root. It stops all processes and removes their data before it returns.
func Width(ctx context.Context, cfg WidthConfig) (*Report, error) {
	type part struct {
		name    string
		measure func(*width, context.Context) error
	}
	parts := []part{
		{"download", (*width).download},
		{"array", (*width).array},
		{"unchanged", (*width).unchanged},
		{"grep", (*width).grep},
		{"queue", (*width).queue}, // last, because it leaves the worker full
	}
	parts = slices.DeleteFunc(parts, func(p part) bool { return cfg.Only != "" && p.name != cfg.Only })
	if len(parts) == 0 {
		return nil, fmt.Errorf("--only %q: must be download, array, unchanged, grep or queue", cfg.Only)
	}
	cfg.packaged = true
	return withWorker(ctx, RunConfig{Rig: cfg.Rig, Jobs: widthCores}, "width", func(b *shellRun) error {
		b.report.Note("Three masters and a worker are set up as packaged, with TLS and tokens. " +
			"Times are CPU times, and those of daemons include their idling.")
		w := &width{shellRun: b}
		if err := w.connect(ctx); err != nil {
			return err
		}
		defer func() { _ = w.client.Close() }()
		for _, p := range parts {
			cfg.progress("measuring %s", p.name)
			if err := p.measure(w, ctx); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
		return nil
	})
}

// width is the state of the width benchmark.
type width struct {
	*shellRun
	client *client.Client
	leader int // an index of cluster.procs and cluster.grpc
}

func (w *width) connect(ctx context.Context) error {
	dir := filepath.Join(w.dir, "client-1-tls")
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: dir}.Paths()
	source, tlsErr := tlsconf.Load(files)
	token, err := config.ReadToken(filepath.Join(dir, "token"))
	if err := errors.Join(tlsErr, err); err != nil {
		return err
	}
	w.client, err = client.New(client.Config{
		Masters: w.cluster.grpc, TLS: source.Client(), Principal: "bench-user", Token: token,
	})
	if err != nil {
		return err
	}
	st, err := w.client.Staleness(ctx)
	w.leader = slices.Index(w.cluster.grpc, st.LeaderAddr)
	if err == nil && w.leader < 0 {
		err = errors.New("the cluster has no leader")
	}
	if err != nil {
		return errors.Join(err, w.client.Close())
	}
	return nil
}

// shell runs a script in the benchmark's directory. $0 is hearth, which talks to the leader as the user. shell returns
// the output, and the CPU time of the script's processes in ms.
func (w *width) shell(ctx context.Context, script string, args ...string) (output string, ms float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	//nolint:gosec // the benchmark's own scripts
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, w.cfg.Exe}, args...)...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = w.dir, &stderr
	cmd.Env = append(w.cluster.clientEnv("client-1"), "HEARTH_MASTERS="+w.cluster.grpc[w.leader])
	out, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("run %s: %w: %s", script, err, stderr.Bytes()[max(0, stderr.Len()-tailBytes):])
	}
	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return strings.TrimSpace(string(out)), milliseconds(used), nil
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// cpuOf returns a Measure of the CPU time of a script's own processes, in ms.
func (w *width) cpuOf(script string, args ...string) Measure {
	return func(ctx context.Context) (float64, error) {
		_, ms, err := w.shell(ctx, script, args...)
		return ms, err
	}
}

// daemonsDuring runs m. It returns m's result, and the CPU time that the daemons have used meanwhile, in ms.
func daemonsDuring(ctx context.Context, m Measure, daemons ...*localcluster.Process) (result, ms float64, err error) {
	before, beforeErr := daemonsCPU(daemons)
	result, err = m(ctx)
	after, afterErr := daemonsCPU(daemons)
	return result, milliseconds(after - before), errors.Join(err, beforeErr, afterErr)
}

// daemonsCPU reads the processes' CPU clocks, because procfs counts only in steps of 10 ms.
func daemonsCPU(daemons []*localcluster.Process) (total time.Duration, err error) {
	for _, p := range daemons {
		clock := int32(^p.ID.PID<<3 | 2) //nolint:gosec // as in clock_getcpuclockid(3); a PID has 22 bits
		var t unix.Timespec
		if err := unix.ClockGettime(clock, &t); err != nil {
			return 0, fmt.Errorf("read the CPU time of %s: %w", p.Name, err)
		}
		total += time.Duration(t.Nano())
	}
	return total, nil
}

// compare alternates two measures of CPU time, and reports both and their ratio.
func (w *width) compare(ctx context.Context, name string, ours Measure, peerName string, peer Measure, target float64) error {
	got, err := Alternate(ctx, w.cfg.Pairs, ours, peer)
	if err == nil {
		w.record(name, peerName, got, target)
	}
	return err
}

func (w *width) record(name, peerName string, got Pairs, target float64) {
	w.report.Figure(name, "ms", got.A)
	w.report.Figure(peerName, "ms", got.B)
	w.report.RatioAtMost(name+" / "+peerName, got, target)
}

// writeLog prints 50 MB that resemble a Spark log. One line in 50,000 has each of the words that grep searches for.
const writeLog = `BEGIN { for (i = 1; i <= 400000; i++) {
	printf "26/01/05 12:00:00 INFO TaskSetManager: Finished task %06d.0 in stage 3.0 (TID %06d) ", i, i
	print "in 120 ms on 10.0.0.17 (executor 12)"
	if (i % 50000 == 0) print "java.lang.OutOfMemoryError: Java heap space\nWARN TaskSetManager: Lost task 1.0"
} }`

func (w *width) grep(ctx context.Context) error {
	if _, _, err := w.shell(ctx, `"$0" submit --wait --name log -- awk "$1"`, writeLog); err != nil {
		return err
	}
	const search = `found=$("$0" logs --grep "$1" log | grep -cE "$1"); test "$found" -ge "$2"`
	w.report.Note("--grep searches a log of 50 MB. The time is the client's, which does the search.")
	return w.compare(ctx, "--grep, two alternatives", w.cpuOf(search, "OutOfMemory|Lost task", "16"),
		"--grep, one word", w.cpuOf(search, "OutOfMemory", "8"), twoWordsOverOne)
}

// queue measures the leader with a short queue and then with a long one. They cannot alternate, because filling the
// queue takes too long.
func (w *width) queue(ctx context.Context) error {
	blocker := waitingJob()
	blocker.Profile.Cores, blocker.Command.Argv = widthCores, []string{"sleep", "3600"}
	if _, err := w.client.SubmitJob(ctx, blocker); err != nil {
		return err
	}
	before, err := w.growQueue(ctx, shortQueue)
	if err != nil {
		return err
	}
	after, err := w.growQueue(ctx, longQueue-shortQueue)
	if err != nil {
		return err
	}
	long, short := fmt.Sprintf(", %d waiting", longQueue), fmt.Sprintf(", %d waiting", shortQueue)
	w.record("status"+long, "status"+short, Pairs{A: after.status, B: before.status}, statusOverShortQueue)
	w.record("kill"+long, "kill"+short, Pairs{A: after.kill, B: before.kill}, killOverShortQueue)
	many := fmt.Sprint("kill of ", manyKills)
	w.record(many+long, many+short, Pairs{A: after.killMany, B: before.killMany}, killOverShortQueue)
	w.report.Note("The times of status and kill are the leader's. Each kill is one command that names waiting jobs.")
	return nil
}

// queueCosts are the leader's CPU times for a command, in milliseconds.
type queueCosts struct{ status, kill, killMany []float64 }

// growQueue adds n waiting jobs, and then measures the leader's CPU time for a status and for killing jobs.
func (w *width) growQueue(ctx context.Context, n int) (costs queueCosts, err error) {
	if _, err := w.submitWaiting(ctx, n); err != nil {
		return costs, err
	}
	leader := w.cluster.procs[w.leader]
	for range w.cfg.Pairs {
		ids, err := w.submitWaiting(ctx, killsPerRun+manyKills)
		if err != nil {
			return costs, err
		}
		ids, many := ids[:killsPerRun], ids[killsPerRun:]
		_, manyMs, manyErr := daemonsDuring(ctx, w.cpuOf(`"$0" kill "$@"`, many...), leader)
		_, killMs, killErr := daemonsDuring(ctx, w.cpuOf(`for id; do "$0" kill "$id"; done`, ids...), leader)
		_, statusMs, err := daemonsDuring(ctx, w.cpuOf(`"$0" status`), leader)
		if err := errors.Join(manyErr, killErr, err); err != nil {
			return costs, err
		}
		costs.status, costs.kill = append(costs.status, statusMs), append(costs.kill, killMs/killsPerRun)
		costs.killMany = append(costs.killMany, manyMs)
	}
	return costs, nil
}

// submitWaiting submits jobs that fit the worker once it is free.
func (w *width) submitWaiting(ctx context.Context, n int) (ids []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	const inFlight = 32
	var group errgroup.Group
	group.SetLimit(inFlight)
	ids = make([]string, n)
	for i := range ids {
		group.Go(func() error {
			spec := waitingJob()
			spec.Profile.Cores = 1
			response, err := w.client.SubmitJob(ctx, spec)
			ids[i] = string(response.Job)
			return err
		})
	}
	return ids, group.Wait()
}
