package web

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// unrecorded lists the processes of a job whose records are evicted. Their logs outlive the records.
type unrecorded struct {
	// Blamed is the executor that the job's reason names, if it is one of them.
	Blamed *api.ExecutorView
	// BlamedName is such as "executor 5 (index 1)".
	BlamedName string
	Others     []api.ExecutorView // newest first
	More       int                // counts those beyond maxUnrecorded
}

// namedExecutor matches the first executor in a reason. That of an array or a gang has the index or the rank before it.
var namedExecutor = regexp.MustCompile(`(?:\b((?:index|rank) \d+) \()?\bexecutor (\d{1,9})\b`)

// unrecordedOf returns the zero value unless who may read the job's logs.
func (h *Handler) unrecordedOf(who api.Reader, job api.JobView) (out unrecorded) {
	complete := executorsEver(job) <= len(job.Executors) && job.EvictedAttempts == 0
	if complete || !who.Sees(job.Ownership()) {
		return out
	}
	blamed := model.ExecutorRef{Executor: -1}
	parts, _ := h.partsOf(who, job)
	if match := namedExecutor.FindStringSubmatch(job.Reason); match != nil {
		id, _ := strconv.Atoi(match[2]) // it has at most nine digits
		out.BlamedName = "executor " + match[2]
		if match[1] != "" {
			out.BlamedName += " (" + match[1] + ")"
		}
		blamed = model.ExecutorRef{Job: job.ID, Executor: model.ExecutorID(id)}
		if n := len(job.Apps); n > 0 {
			blamed.Job = job.Apps[n-1]
		}
	}
	for _, part := range slices.Backward(parts) {
		mayHaveBlamed := part.ID == blamed.Job && !model.IsDriver(part.ID)
		out.More += part.Evicted
		for id := range part.EvictedIDs {
			full := len(out.Others) == maxUnrecorded
			mayStillCome := mayHaveBlamed && id >= blamed.Executor
			if full && !mayStillCome {
				break
			}
			if mayHaveBlamed && id == blamed.Executor {
				out.Blamed = new(unrecordedView(part.ID, id))
				out.More--
			} else if !full {
				out.Others = append(out.Others, unrecordedView(part.ID, id))
				out.More--
			}
		}
	}
	return out
}

func unrecordedView(job model.JobID, id model.ExecutorID) api.ExecutorView {
	return api.ExecutorView{
		Job: job, ID: id, Terminal: true,
		StdoutPath: LogPath(job, id, string(api.LogStdout)), StderrPath: LogPath(job, id, string(api.LogStderr)),
	}
}
