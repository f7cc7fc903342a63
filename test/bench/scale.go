package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// Targets of the scale benchmark.
const (
	maxSubmitRatio      = 2 // relative to the smallest simulated cluster
	maxReconnectSeconds = 10
	maxLeaderMiB        = 1024
	maxLeaderPercent    = 50 // of one core
	maxRestartSeconds   = 5
)

const (
	executorsPerRealWorker = 10
	executorsPerSimWorker  = 20
	// spareFiles is the need for descriptors beyond two per worker.
	spareFiles = 4096
)

// ScaleConfig configures Scale.
type ScaleConfig struct {
	Rig
	Real      int           // worker processes; 0 for none
	Simulated []int         // sizes of the simulated clusters; the first is the baseline
	Window    time.Duration // of observation, at rest and after the leader is killed
	Plot      string        // path of the SVG file to write; optional
}

// scaleResult holds the measurements of one cluster.
type scaleResult struct {
	workers  int
	submitMs []float64
	// Averages at rest, per process.
	leader, worker, supervisor usage
	// After the leader is killed.
	nextJob, reconnected, restart time.Duration
	dead, restarted               int
	load                          float64 // one-minute load average at the start
}

// Scale measures a cluster of real workers and then clusters of simulated ones, each on three new
// masters. It stops all processes and removes their data before it returns.
func Scale(ctx context.Context, cfg ScaleConfig) (*Report, error) {
	if len(cfg.Simulated) == 0 || slices.Min(cfg.Simulated) < 1 || cfg.Real < 0 || cfg.Window <= 0 {
		return nil, errors.New("--simulated and --window must be positive, and --real must not be negative")
	}
	if err := raiseOpenFiles(uint64(2*slices.Max(cfg.Simulated) + spareFiles)); err != nil { //nolint:gosec // checked above
		return nil, err
	}
	r := NewReport("scale")
	if cfg.Real > 0 {
		res, err := measureCluster(ctx, cfg, cfg.Real, false)
		if err != nil {
			return nil, fmt.Errorf("%d real workers: %w", cfg.Real, err)
		}
		name := fmt.Sprintf("%d real: ", cfg.Real)
		res.addTo(r, name)
		res.worker.addTo(r, name+"worker")
		res.supervisor.addTo(r, name+"supervisor")
	}
	var curve []scaleResult
	for _, n := range cfg.Simulated {
		name := fmt.Sprintf("%d simulated: ", n)
		res, err := measureCluster(ctx, cfg, n, true)
		if err != nil {
			if len(curve) == 0 || ctx.Err() != nil {
				return nil, fmt.Errorf("%d simulated workers: %w", n, err)
			}
			r.Claims = append(r.Claims, Claim{Name: name + "all targets", Missing: err.Error()})
			continue
		}
		if len(curve) > 0 {
			r.AtMost(fmt.Sprintf("%ssubmit latency / that of %d", name, curve[0].workers), Median(res.submitMs)/Median(curve[0].submitMs), maxSubmitRatio)
		}
		res.addTo(r, name)
		curve = append(curve, res)
	}
	r.Note("Real workers run %d sleep processes each. Simulated workers hold %d executors each; "+
		"they start no processes and do not gossip.", executorsPerRealWorker, executorsPerSimWorker)
	r.Note("A job has started when its launch request reaches a simulated worker, or when a real worker's report of the process is committed.")
	if cfg.Plot == "" {
		return r, nil
	}
	return r, os.WriteFile(cfg.Plot, plotScale(curve), 0o644) //nolint:gosec // a public image
}

func (s scaleResult) addTo(r *Report, name string) {
	r.Figure(name+"load average at the start", "", []float64{s.load})
	r.Figure(name+"submit latency", "ms", s.submitMs)
	r.Figure(name+"leader killed, to the next job", "s", []float64{s.nextJob.Seconds()})
	r.AtMost(name+"leader killed, to all reconnected (s)", s.reconnected.Seconds(), maxReconnectSeconds)
	r.AtMost(name+"workers declared DEAD", float64(s.dead), 0)
	r.AtMost(name+"executors restarted", float64(s.restarted), 0)
	r.AtMost(name+"leader memory at rest (MiB)", s.leader.mib, maxLeaderMiB)
	r.AtMost(name+"leader CPU at rest (% of a core)", s.leader.percent, maxLeaderPercent)
	r.AtMost(name+"replica restart (s)", s.restart.Seconds(), maxRestartSeconds)
}

// raiseOpenFiles raises the descriptor limit, which the daemons inherit, to at least n.
func raiseOpenFiles(n uint64) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("read open file limit: %w", err)
	}
	n = max(n, limit.Max)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: n, Max: n}); err != nil {
		return fmt.Errorf("raise the open file limit from %d to %d: %w; run as root or lower --simulated", limit.Max, n, err)
	}
	return nil
}

// usage is the average resource use of some processes.
type usage struct {
	percent float64 // of one core
	mib     float64 // resident
}

func (u usage) addTo(r *Report, name string) {
	r.Figure(name+" CPU at rest", "% of a core", []float64{u.percent})
	r.Figure(name+" memory at rest", "MiB", []float64{u.mib})
}

// meter starts measuring processes. The returned function gives their usage since then.
func meter(pids ...int) func() (usage, error) {
	began := time.Now()
	before, _, beforeErr := readUsage(pids)
	return func() (usage, error) {
		seconds, bytes, err := readUsage(pids)
		n := float64(max(1, len(pids)))
		return usage{percent: 100 * (seconds - before) / time.Since(began).Seconds() / n, mib: float64(bytes) / (1 << 20) / n}, errors.Join(beforeErr, err)
	}
}

// readUsage returns the total CPU time and resident memory of processes.
func readUsage(pids []int) (seconds float64, bytes int, err error) {
	for _, pid := range pids {
		p, err := procfs.NewProc(pid)
		if err != nil {
			return 0, 0, err
		}
		stat, err := p.Stat()
		if err != nil {
			return 0, 0, err
		}
		seconds, bytes = seconds+stat.CPUTime(), bytes+stat.ResidentMemory()
	}
	return seconds, bytes, nil
}

func loadAverage() (float64, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	load, err := fs.LoadAvg()
	if err != nil {
		return 0, err
	}
	return load.Load1, nil
}
