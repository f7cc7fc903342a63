package fsm

import (
	"maps"
	"sync"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

// Outlines caches the submissions of schedules without their bulky parts, for readers that visit all schedules again
// and again. It is not replicated. The zero value is ready, and safe for concurrent use.
type Outlines struct {
	mu    sync.Mutex
	byKey map[model.JobKey]outline
	// kept is the size of byKey after deleted schedules were last removed from it.
	kept int
}

type outline struct {
	submitIndex uint64
	submission  model.Submission
}

// Of returns the submission of a schedule in v, without its command, inline files and Python libraries. The caller
// must not modify it.
func (o *Outlines) Of(v *View, j *model.NamedJob) (model.Submission, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if cached, ok := o.byKey[j.Key]; ok && cached.submitIndex == j.Schedule.SubmitIndex {
		return cached.submission, nil
	}
	s, err := codec.DecodeSubmission(j.Schedule.Submission)
	if err != nil {
		return model.Submission{}, err
	}
	p := s.Process()
	p.Command, p.Files, p.Python, s.PythonLock = model.Command{}, nil, nil, ""
	if o.byKey == nil {
		o.byKey = map[model.JobKey]outline{}
	}
	if len(o.byKey) > 2*o.kept {
		maps.DeleteFunc(o.byKey, func(key model.JobKey, _ outline) bool { return !v.Scheduled(key) })
		o.kept = len(o.byKey)
	}
	o.byKey[j.Key] = outline{j.Schedule.SubmitIndex, s}
	return s, nil
}
