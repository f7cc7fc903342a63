package fsm

import (
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

// At feature level 1, a command that was submitted from a laptop has its directory only in a variable; see
// model.Command.WithStoredDir. From level 2, that is its working directory. The submissions of finished jobs stay as
// they are, because history records share them by digest. findSubmission converts them.

// convertDirectories converts the unfinished jobs and the schedules.
func (t *tx) convertDirectories() {
	for _, old := range t.jobs.collect(nil) {
		command, converted := old.Spec.Command.WithStoredDir()
		if !converted || t.stageOf(old) == stageFinished {
			continue
		}
		spec := old.Spec
		spec.Command = command
		t.replaceSpec(old, spec)
	}
	for _, j := range t.namedJobs.collect(nil) {
		if j.Schedule == nil {
			continue
		}
		s, err := codec.DecodeSubmission(j.Schedule.Submission)
		command, converted := s.Command.WithStoredDir()
		if err == nil && converted { // `hearth schedule list` reports an error
			s.Command = command
			t.editNamedJob(j.Key).Schedule.Submission = codec.EncodeSubmission(s)
		}
	}
}

// withDirectory converts a spec that comes from an old client or from the history.
func (t *tx) withDirectory(s model.JobSpec) model.JobSpec {
	if t.meta.featureLevel >= FeatureLevel2 {
		s.Command, _ = s.Command.WithStoredDir()
	}
	return s
}
