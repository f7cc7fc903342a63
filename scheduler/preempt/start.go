package preempt

import "github.com/hearthd/hearth/model"

// A Spark job that has no process and finds no free memory kills running tasks in order to start. On a busy cluster,
// however, some executors are usually paused already, and will free their memory as soon as their tasks end. If one of
// those would make room, the job first waits for it, until StartWaitMs after it has asked. It pauses nothing itself.

// pauseFilter limits the live victims of a request to paused executors of its own priority.
type pauseFilter int

const (
	unfiltered     pauseFilter = iota
	anyPaused                  // whether or not they still run tasks
	pausedAndReady             // see isReady
)

// passesPauseFilter reports whether the pauseFilter of a request allows a process as a victim.
func (s *Search) passesPauseFilter(req *request, process *model.Executor) bool {
	if req.pauseFilter == unfiltered || !process.State.Live() {
		return true
	}
	if !process.Paused() || !s.isPeer(req, process) {
		return false
	}
	return req.pauseFilter == anyPaused || s.isReady(process)
}

// findForStart returns a claim that kills no task for a Spark job without a process. If there is none yet, but paused
// executors will allow one, it returns the tick until which the job waits for them. It returns neither if the job does
// not wait for paused executors.
func (s *Search) findForStart(req request) (found draft, ok bool, waitUntil int64) {
	job := s.trial.Job(req.Claimant)
	if len(s.trial.Paused) == 0 || !isSparkStart(job, &req) {
		return draft{}, false, 0
	}
	waitUntil = askedTick(job) + s.settings.StartWaitMs()
	if s.v.Tick() >= waitUntil {
		return draft{}, false, 0
	}
	ready, paused := req, req
	ready.pauseFilter, paused.pauseFilter = pausedAndReady, anyPaused
	if found, ok := s.findOnce(&ready); ok {
		return found, true, 0
	}
	if _, ok := s.findOnce(&paused); ok {
		return draft{}, false, waitUntil
	}
	return draft{}, false, 0
}

// StartWaitsUntil returns the tick until which a Spark job without a process waits for executors that are paused for
// other reasons, or 0 if it does not. It adds nothing to the wave.
func (s *Search) StartWaitsUntil(job *model.Job, profile int) int64 {
	_, _, waitUntil := s.findForStart(s.claimableRequest(job, profile))
	return waitUntil
}

// isSparkStart reports whether a request is for a job's first process, and the job will be patient once it runs.
func isSparkStart(job *model.Job, req *request) bool {
	return req.CannotRun && !job.AwaitsBarrier && SharesCores(job, req.Profile)
}

// isPeer reports whether a process has the priority of a request.
func (s *Search) isPeer(req *request, process *model.Executor) bool {
	return s.queueOf(s.trial.Job(process.Job)).Priority == s.settings.Queue(req.Tenant.Queue).Priority
}

// couldWaitForTasksOf reports whether a request is for a Spark job's first executor, and the job will wait for the
// tasks of a process as soon as it has that executor. It must then not kill those tasks just to start with more cores.
func (s *Search) couldWaitForTasksOf(req *request, process *model.Executor) bool {
	isBusy := process.State.Live() && !s.isReady(process)
	return isBusy && s.isPeer(req, process) && isSparkStart(s.trial.Job(req.Claimant), req)
}

// askedTick returns when a job was submitted, or last asked for more executors.
func askedTick(job *model.Job) int64 { return max(job.SubmittedTick, job.RaisedTick) }
