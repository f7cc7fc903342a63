package exporter

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
)

// maxExportedStreams bounds the streaming queries that have metrics.
const maxExportedStreams = 1000

// streamGauges describe the streaming queries of the drivers in cluster mode.
func streamGauges() []gauge {
	type setter = func(float64, ...string)
	streams := func(name, help string, more []string, export func(model.Stream, setter)) gauge {
		labels := append([]string{"queue", "user", "name", "query"}, more...)
		return family(name, help, labels, func(s *scrape, _ Node, set setter) {
			for key, stream := range exportedStreams(s) {
				export(stream, func(n float64, values ...string) { set(n, slices.Concat(key[:], values)...) })
			}
		})
	}
	return []gauge{
		streams("hearth_stream_stalled", "1 if a streaming query's batch has taken far longer than usual, else 0.", nil,
			func(s model.Stream, set setter) {
				if s.State == model.StreamStalled {
					set(1)
				} else {
					set(0)
				}
			}),
		streams("hearth_stream_last_progress_timestamp_seconds",
			"When a streaming query last finished a batch; absent before the first. It does not advance without input.",
			nil, func(s model.Stream, set setter) {
				if at, err := time.Parse(time.RFC3339, s.ProgressAt); err == nil {
					set(secondsOf(at.UnixMilli()))
				}
			}),
		streams("hearth_stream_input_rows_per_second", "Input rate of a streaming query in its last trigger.", nil,
			func(s model.Stream, set setter) { set(s.InputRate) }),
		streams("hearth_stream_backlog",
			"Input that a streaming query has not read yet, in offsets or files; absent unless its source tells.",
			[]string{"unit"}, func(s model.Stream, set setter) {
				if s.BacklogUnit != "" {
					set(float64(s.Backlog), s.BacklogUnit)
				}
			}),
	}
}

// exportedStreams returns the queries of the oldest jobs by queue, user, name and query. Of several with the same
// labels, a stalled one wins.
func exportedStreams(s *scrape) map[[4]string]model.Stream {
	out := map[[4]string]model.Stream{}
	for i := range s.Cluster.Jobs {
		job := &s.Cluster.Jobs[i]
		for _, stream := range s.Streams[job.ID] {
			key := [4]string{job.Queue, job.User, job.Name, stream.Name}
			_, taken := out[key]
			isNew := !taken && len(out) < maxExportedStreams
			replaces := taken && stream.State == model.StreamStalled
			if isNew || replaces {
				out[key] = stream
			}
		}
	}
	return out
}
