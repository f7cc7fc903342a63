package bench

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
)

// The windows of the log, and the cluster.
const (
	windows, windowJobs, windowStride = 10, 400, 1000
	windowLoad, minRunSeconds         = 0.8, 60

	replayWorkers, replayWorkerCores = 8, 16
	replayCores                      = replayWorkers * replayWorkerCores
)

// ReplayConfig configures Replay.
type ReplayConfig struct {
	Rig
	Trace string // path of an SWF file; gzipped if it ends in .gz
}

// windowSeries is one measurement of every window.
type windowSeries struct {
	title  string
	values []float64
}

// Replay runs ten windows of a job log through `hearth operator simulate`, and compares the waits with those of
// EASY backfilling. It runs in virtual time, so the results do not depend on the machine. It has no targets,
// because a figure that one log reaches says little about another.
func Replay(ctx context.Context, conf ReplayConfig) (*Report, error) {
	jobs, err := readSWF(conf.Trace)
	if err != nil {
		return nil, fmt.Errorf("trace %q: %w", conf.Trace, err)
	}
	series, err := conf.measure(ctx, jobs)
	if err != nil {
		return nil, err
	}
	report := NewReport("replay")
	for _, s := range series {
		report.Figure(s.title, "", s.values)
	}
	report.Note("Each run is a window of %d jobs on %d workers of %d cores, at a load of %v.",
		windowJobs, replayWorkers, replayWorkerCores, windowLoad)
	return report, nil
}

// readSWF returns the jobs that ran for at least minRunSeconds.
func readSWF(path string) (jobs []traceJob, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var r io.Reader = f
	if strings.HasSuffix(path, ".gz") {
		if r, err = gzip.NewReader(f); err != nil {
			return nil, err
		}
	}
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(string(data), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == ';' {
			continue
		}
		var j traceJob
		skip := new(string)
		switch _, err := fmt.Sscan(line, skip, &j.submit, skip, &j.run, &j.cores, skip, skip, skip, skip, skip, skip, &j.user); {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		case j.run < minRunSeconds:
		case j.cores < 1 || j.cores > replayCores:
			return nil, fmt.Errorf("line %d: %d processors: must be between 1 and %d", i+1, j.cores, replayCores)
		default:
			jobs = append(jobs, j)
		}
	}
	if need := (windows-1)*windowStride + windowJobs; len(jobs) < need {
		return nil, fmt.Errorf("%d jobs ran for %d s or more, and the windows need %d", len(jobs), minRunSeconds, need)
	}
	return jobs, nil
}

// cutWindow returns the nth window, with its submit times scaled to windowLoad.
func cutWindow(all []traceJob, n int) []traceJob {
	jobs, work := slices.Clone(all[n*windowStride:][:windowJobs]), 0
	for _, j := range jobs {
		work += j.run * j.cores
	}
	first := jobs[0].submit
	factor := float64(work) / replayCores / windowLoad / float64(max(1, jobs[windowJobs-1].submit-first))
	for i, j := range jobs {
		jobs[i].submit = int(math.Round(float64(j.submit-first) * factor))
	}
	return jobs
}

func (c ReplayConfig) measure(ctx context.Context, all []traceJob) ([]windowSeries, error) {
	var mean, longest, lost []float64
	for n := range windows {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		jobs := cutWindow(all, n)
		got, err := c.simulate(jobs)
		if err != nil {
			return nil, fmt.Errorf("window %d: %w", n+1, err)
		}
		reference, easyMean := easyWaits(jobs, replayCores), 0.0
		for _, w := range reference {
			easyMean += w / windowJobs
		}
		mean = append(mean, got.Waits.MeanMs/1000/easyMean)
		longest = append(longest, got.Waits.MaxMs/1000/slices.Max(reference))
		lost = append(lost, 100*got.WorkLost)
		c.progress("window %d: mean wait %.2f, longest wait %.2f, work lost %.1f %%", n+1, mean[n], longest[n], lost[n])
	}
	return []windowSeries{
		{"Mean wait, relative to EASY", mean},
		{"Longest wait, relative to EASY", longest},
		{"Work lost to preemption (%)", lost},
	}, nil
}

// replayOutput is part of the output of `hearth operator simulate -o json`.
type replayOutput struct {
	WorkLost float64         `json:"work_lost"`
	Omitted  json.RawMessage `json:"omitted"`
	Waits    struct {
		Jobs   int     `json:"jobs"`
		MeanMs float64 `json:"mean_ms"`
		MaxMs  float64 `json:"max_ms"`
	} `json:"waits"`
}

// simulate fails unless every job finishes.
func (c ReplayConfig) simulate(jobs []traceJob) (out replayOutput, err error) {
	var swf, stderr bytes.Buffer
	for i, j := range jobs {
		fmt.Fprintf(&swf, "%d %d -1 %d %d -1 -1 -1 -1 -1 1 %d -1 -1 -1 -1 -1 -1\n", i+1, j.submit, j.run, j.cores, j.user)
	}
	argv := []string{c.Exe, "operator", "simulate", "-", "-o", "json", "--workers", fmt.Sprintf("%dx%d", replayWorkers, replayWorkerCores)}
	if c.Policy != "" {
		argv = append(argv, "--set", "policy="+c.Policy)
	}
	cmd := command(c.Env, argv)
	cmd.Stdin, cmd.Stderr = &swf, &stderr
	data, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("%w: %s", err, &stderr)
	}
	if err = json.Unmarshal(data, &out); err == nil && out.Waits.Jobs != len(jobs) {
		err = fmt.Errorf("only %d of %d jobs finished: %s", out.Waits.Jobs, len(jobs), out.Omitted)
	}
	return out, err
}
