package slowrun

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// maxNotes bounds the notes about one job.
const maxNotes = 5

// ReadLog is the method of that name of a client.
type ReadLog func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error

// MayHaveNotes reports whether Explain would ask a worker about a job.
func MayHaveNotes(job api.JobView) bool {
	if !job.Terminal || job.ElapsedMs < minCostMs || len(job.Attempts) == 0 {
		return false
	}
	// A user who may not read the logs gets no path, and the masters would audit each denied read.
	return job.Attempts[len(job.Attempts)-1].StdoutPath != ""
}

// Explain returns the reasons of a terminated job with a note for each cause of slowness, the most costly first. Those
// replace the advice about idle cores, which would cure none of them.
//
// It reads from the driver's worker, and so blocks until ctx ends if that hangs. The reasons stay as they are if the
// read fails, if the caller may not read the job's logs, or if the job is not a Spark job in cluster mode.
func Explain(ctx context.Context, read ReadLog, job api.JobView, reasons []api.WhyReason) []api.WhyReason {
	if !MayHaveNotes(job) {
		return reasons
	}
	last := job.Attempts[len(job.Attempts)-1]
	var stages []Stage
	req := api.LogRequest{Ref: model.ExecutorRef{Job: last.Job, Executor: last.ID}, Stream: api.LogStages}
	if read(ctx, req, func(chunk api.LogChunk) error { return json.Unmarshal(chunk.Data, &stages) }) != nil {
		return reasons
	}
	found := notes(stages, job.ElapsedMs)
	if len(found) == 0 {
		return reasons
	}
	isIdleCores := func(r api.WhyReason) bool { return r.Code == api.WhyIdleCores }
	return append(slices.DeleteFunc(slices.Clone(reasons), isIdleCores), found...)
}

// plainLine matches a Stage.Line that may be quoted. It has no control characters and no backticks.
// It is compiled on first use, because that takes 5 ms, which every command would pay.
var plainLine = sync.OnceValue(func() *regexp.Regexp { //nolint:gochecknoglobals // a constant, compiled lazily
	return regexp.MustCompile(`^[\pL\pN _.+-]{1,120}:\d{1,9}$`)
})

// notes describes the causes that matter in a run of runMs.
func notes(stages []Stage, runMs int64) []api.WhyReason {
	type finding struct {
		cause
		stage Stage
	}
	var findings []finding
	for _, s := range stages {
		for _, c := range causesOf(s) {
			if c.matters(runMs) {
				findings = append(findings, finding{c, s})
			}
		}
	}
	slices.SortStableFunc(findings, func(a, b finding) int { return cmp.Compare(b.costMs, a.costMs) })
	var out []api.WhyReason
	for _, f := range findings[:min(len(findings), maxNotes)] {
		where := fmt.Sprintf("stage %d", f.stage.ID)
		if plainLine().MatchString(f.stage.Line) {
			where += " (" + f.stage.Line + ")"
		}
		text := fmt.Sprintf("%s lost about %s of the run's %s to %s: %s. %s",
			where, span(f.costMs), span(runMs), f.name, f.facts, f.remedy)
		out = append(out, api.WhyReason{Code: f.code, Text: text})
	}
	return out
}
