package fsm

import (
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

// upgradeToLevel2 converts the records of feature level 1. It runs as part of the command that raises the level, so
// all masters convert at the same log entry, and when a backup of level 1 is restored into a cluster of a higher level.
func (t *tx) upgradeToLevel2() {
	t.convertDirectories()
}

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

// withDirectory converts a spec that comes from the history or from an old client. Logs of level 2 contain such
// submissions, so without it they would replay to another state. An old worker would also run the command in an empty
// directory.
func (t *tx) withDirectory(s model.JobSpec) model.JobSpec {
	if t.meta.featureLevel >= FeatureLevel2 {
		s.Command, _ = s.Command.WithStoredDir()
	}
	return s
}
