package web

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
)

// searchBody is the page with the results of a search, in one log or in all logs of a job.
type searchBody struct {
	Text string // what was searched for; empty before the first search
	Job  model.JobID
	Name string // of the job
	// Only is set if one log was searched.
	Only *searchedLog
	Logs []searchedLog
	// ShareBytes is how much of the end of each log was searched.
	ShareBytes int64
	// OmittedProcesses and OmittedApps count what exceeds the bounds or is closed to the viewer.
	OmittedProcesses, OmittedApps int
}

// searchedLog is one stream of one process, and what a search has found in it.
type searchedLog struct {
	Ref    model.ExecutorRef
	Stream api.LogStream
	Worker string // empty if the process's record is evicted

	Hits  []logHit
	Lines int // counts all lines that match
	// Cut is set if the log is longer than its share, and Incomplete if some of that share was deleted or lost.
	Cut, Incomplete bool
	// Missing is set if the process wrote nothing, or its log is gone.
	Missing bool
	// Late is set if the search ran out of time before the end of this log. Err is any other failure to read it.
	Late bool
	Err  error

	bytesRead int64
}

// logHit is a logsearch.Hit for a template.
type logHit struct {
	Offset               int64
	Before, Match, After string
}

// add counts a matching line, and keeps an excerpt of the first maxHits lines.
func (l *searchedLog) add(hit logsearch.Hit, maxHits int) {
	l.Lines++
	if len(l.Hits) < maxHits {
		before, after := hit.Excerpt().Context()
		l.Hits = append(l.Hits, logHit{
			Offset: hit.Offset, Match: withoutColors(string(hit.Match)),
			Before: withoutColors(strings.ToValidUTF8(before, "")),
			After:  withoutColors(strings.ToValidUTF8(after, "")),
		})
	}
}

// Path returns the path of the log's page.
func (l searchedLog) Path() string { return LogPath(l.Ref.Job, l.Ref.Executor, string(l.Stream)) }

// searchSummary counts the results of a search.
type searchSummary struct {
	Lines, Matched, Cut, Incomplete, Late int // all but Lines count logs
	Missing, Unreadable                   int
	FirstError                            string
}

// Summary sums up b.Logs.
func (b searchBody) Summary() searchSummary {
	var sum searchSummary
	count := func(n *int, condition bool) {
		if condition {
			*n++
		}
	}
	for _, log := range b.Logs {
		sum.Lines += log.Lines
		count(&sum.Matched, log.Lines > 0)
		count(&sum.Cut, log.Cut)
		count(&sum.Incomplete, log.Incomplete)
		count(&sum.Missing, log.Missing)
		count(&sum.Late, log.Late)
		count(&sum.Unreadable, log.Err != nil)
		if log.Err != nil && sum.FirstError == "" {
			sum.FirstError = sentenceOf(log.Err)
		}
	}
	return sum
}

// Complete reports whether all output was searched.
func (b searchBody) Complete() bool {
	sum := b.Summary()
	return sum.Cut+sum.Incomplete+sum.Late+sum.Unreadable+b.OmittedProcesses+b.OmittedApps == 0
}

// searchLog searches one log for the parameter q.
func (h *Handler) searchLog(w http.ResponseWriter, r *http.Request) error {
	req, err := h.logRequestOf(r)
	if err != nil {
		return err
	}
	b := searchBody{Job: req.Ref.Job, Logs: []searchedLog{{Ref: req.Ref, Stream: req.Stream}}}
	b.Only = &b.Logs[0]
	if job, err := h.cfg.Source.App(readerOf(r), string(req.Ref.Job)); err == nil {
		b.Name = job.Name
	}
	h.search(r, &b)
	if b.Only.Err != nil {
		return b.Only.Err
	}
	return h.showSearch(w, r, req.Ref.String()+" "+string(req.Stream), b)
}

// searchJob searches both streams of a job's processes for the parameter q.
func (h *Handler) searchJob(w http.ResponseWriter, r *http.Request) error {
	job, err := h.findJob(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	if err := readerOf(r).Check("the logs of "+string(job.ID), job.Ownership()); err != nil {
		h.auditRefusal(r, "read logs", string(job.ID), err)
		return err
	}
	b := searchBody{Job: job.ID, Name: job.Name}
	var processes []logsearch.Process
	processes, b.OmittedProcesses, b.OmittedApps = h.processesToSearch(readerOf(r), job)
	for _, p := range processes {
		for _, stream := range []api.LogStream{api.LogStdout, api.LogStderr} {
			b.Logs = append(b.Logs, searchedLog{Ref: p.Ref, Stream: stream, Worker: p.View().WorkerName})
		}
	}
	h.search(r, &b)
	return h.showSearch(w, r, job.Name, b)
}

func (h *Handler) showSearch(w http.ResponseWriter, r *http.Request, subject string, b searchBody) error {
	s, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return err
	}
	f := frame{Title: "Search " + subject, Nav: "jobs", Snap: s, Still: true, Body: b}
	h.render(w, r, http.StatusOK, "search", f)
	return nil
}

// processesToSearch returns the maxSearchProcesses most interesting processes of a job, in that order.
func (h *Handler) processesToSearch(
	who api.Reader, job api.JobView,
) (list []logsearch.Process, omitted, omittedApps int) {
	parts, omittedApps := h.partsOf(who, job)
	for _, part := range parts {
		omitted += max(0, part.Evicted-maxSearchProcesses)
	}
	notLaunched := func(p logsearch.Process) bool { return p.Record != nil && !hasLog(*p.Record) }
	list = slices.DeleteFunc(logsearch.List(parts, maxSearchProcesses), notLaunched)
	list, rest := logsearch.Prefer(list, maxSearchProcesses)
	slices.SortFunc(list, logsearch.ByInterest)
	return list, omitted + len(rest), omittedApps
}

// partsOf returns the attempts of a job's driver, if it has one, and the executors of its latest maxSearchApps.
func (h *Handler) partsOf(who api.Reader, job api.JobView) (parts []logsearch.Part, omittedApps int) {
	executorsOf := func(v api.JobView) logsearch.Part {
		return logsearch.Part{ID: v.ID, Recorded: v.Executors, Evicted: max(0, executorsEver(v)-len(v.Executors))}
	}
	if job.Driver == nil {
		return []logsearch.Part{executorsOf(job)}, 0
	}
	parts = []logsearch.Part{{ID: job.ID, Recorded: job.Attempts, Evicted: job.EvictedAttempts}}
	// The view of the whole job does not say how many executors each application has had.
	for _, id := range job.Apps[max(0, len(job.Apps)-maxSearchApps):] {
		if app, err := h.cfg.Source.AppRecord(who, id); err == nil && who.Sees(app.Ownership()) {
			parts = append(parts, executorsOf(app))
		}
	}
	return parts, len(job.Apps) - (len(parts) - 1)
}

// search looks for the parameter q in b.Logs, which share maxSearchBytes and maxSearchHits equally. It ends the
// request's turn, because it mostly waits for workers, and charges the user for each log and its bytes instead.
func (h *Handler) search(r *http.Request, b *searchBody) {
	b.Text = trim(r.URL.Query().Get("q"), maxQuery)
	if b.Text == "" || len(b.Logs) == 0 {
		return
	}
	turn := limit.TurnFrom(r.Context())
	turn.End()
	ctx, cancel := context.WithTimeout(r.Context(), logTimeout)
	defer cancel()
	b.ShareBytes = maxSearchBytes / int64(len(b.Logs))
	hits := max(minSearchHits, maxSearchHits/len(b.Logs))
	var readers errgroup.Group
	readers.SetLimit(searchReads)
	for i := range b.Logs {
		readers.Go(func() error {
			log := &b.Logs[i]
			m := logsearch.Matcher{Pattern: acrossColors{logsearch.Text(b.Text)}}
			m.Found = func(hit logsearch.Hit) { log.add(hit, hits) }
			h.searchEnd(ctx, readerOf(r), log, &m, b.ShareBytes)
			turn.Charge(limit.ConnectionCost + searchCost(log.bytesRead, m.Lines))
			return nil
		})
	}
	_ = readers.Wait() // each log has its own error
}

// searchEnd passes the last bytes of a log to m, and records the result in log.
func (h *Handler) searchEnd(ctx context.Context, who api.Reader, log *searchedLog, m *logsearch.Matcher, bytes int64) {
	err := ctx.Err()
	if err == nil {
		req := api.LogRequest{Ref: log.Ref, Stream: log.Stream, Offset: -bytes}
		err = h.cfg.Source.ReadLog(ctx, who, req, func(c api.LogChunk) error {
			if log.bytesRead == 0 && len(c.Data) > 0 {
				log.Cut = c.Offset > 0 && !c.Truncated
			}
			log.Incomplete = log.Incomplete || c.Truncated || c.Unfinished
			m.Add(c.Offset, c.Data)
			log.bytesRead += int64(len(c.Data))
			if log.bytesRead >= bytes { // a process may write faster than this reads
				return errLimitReached
			}
			return nil
		})
	}
	m.Flush()
	switch {
	case err == nil, errors.Is(err, errLimitReached):
	case isMissingLog(err):
		log.Missing = true
	case ctx.Err() != nil:
		log.Late = true
	default:
		log.Err = err
	}
}
