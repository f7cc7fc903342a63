package api

import (
	"fmt"

	"github.com/hearthd/hearth/model"
)

// MaxKillJobs is the number of jobs in one KillJobsRequest. It exceeds a user's default quota, and the IDs fit into
// one entry of the Raft log.
const MaxKillJobs = 14_000

// maxJobIDBytes leaves room for a job number of ten digits.
const maxJobIDBytes = len("driver-20260101000000-") + 10

// KillJobsRequest lists jobs to kill atomically, by their full IDs.
type KillJobsRequest struct {
	Jobs   []model.JobID
	Reason string
}

// Validate checks the number and the form of the IDs. Errors wrap model.ErrInvalid.
func (r KillJobsRequest) Validate() error {
	if n := len(r.Jobs); n == 0 || n > MaxKillJobs {
		return fmt.Errorf("%w: %d jobs to kill: must be between 1 and %d", model.ErrInvalid, n, MaxKillJobs)
	}
	for _, id := range r.Jobs {
		if _, err := id.Number(); err != nil || len(id) > maxJobIDBytes {
			return fmt.Errorf("%w: job %.64q: must be a full ID, as in `hearth job list`", model.ErrInvalid, id)
		}
	}
	return nil
}

// KillJobsResponse lists the jobs of a KillJobsRequest that are not simply KILLED and gone.
type KillJobsResponse struct {
	// Ended lists the jobs that had terminated before the kill could reach them.
	Ended []EndedJob
	// Stopping lists the jobs that may still have a process.
	Stopping []model.JobID
}

// EndedJob is a job that a kill has come too late for.
type EndedJob struct {
	ID    model.JobID
	State model.JobState // empty if the cluster has no record of the job
}
