package preempt

import "github.com/hearthd/hearth/model"

// MayOverbook returns the worker on whose busy cores a job may start its next process of a profile, regardless of how
// long the job has waited. It does not add the claim to the wave.
func (s *Search) MayOverbook(job *model.Job, profile int) (model.WorkerID, bool) {
	req := s.claimableRequest(job, profile)
	if !s.mayOverbook(&req) {
		return "", false
	}
	req.barred = s.unions.addClosed(req.barred, s.closed.againstClaims(s.v, job.ID))
	for _, w := range s.workersToOverbook(&req) {
		if s.coresToOverbook(&req, w) > 0 {
			return w.ID, true
		}
	}
	return "", false
}
