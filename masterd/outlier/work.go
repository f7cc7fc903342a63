package outlier

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// quickExitMs divides the failures of a job from its successes. A process that exits with an error sooner than
// this after its start counts against the worker. One that runs this long counts for it.
func quickExitMs(j *model.Job) int64 {
	switch {
	case j.Spec.SparkSubmit:
		return model.SparkQuickExitMs // a JVM takes longer to get to its first error
	case j.IsDriver():
		return model.QuickExitMs // its policy has none, because the FSM keeps no driver off a worker
	}
	return j.Spec.Policy().Failure.QuickExitMs
}

// workerKind is equal for jobs that require the same labels and the same kinds of resources. A job that
// succeeds without a GPU says nothing about the worker on which a GPU job has failed.
func workerKind(j *model.Job) string {
	resourceNames := slices.Sorted(maps.Keys(j.Spec.Profile.Resources))
	return fmt.Sprint(j.Spec.Require, resourceNames)
}

// userScope returns the scope of the streaks and exclusions of a job's user.
func userScope(j *model.Job) model.ExclusionScope { return model.ExclusionScope{User: j.Tenant().User} }

// process is what a streak remembers of a failure or a success, to compare it with others.
type process struct {
	job         model.JobID
	commandHash uint64 // equal for processes with the same command line, files and Python environment
	placedTick  int64
}

var commandSeed = maphash.MakeSeed() //nolint:gochecknoglobals // constant for the life of the process

// processOf describes the process of a job that was placed at placedTick. The hash includes the files that
// were sent along, so an edited script is a new command even if the command line is the same.
func processOf(j *model.Job, placedTick int64) process {
	var hash maphash.Hash // writes to it never fail
	hash.SetSeed(commandSeed)
	_, _ = fmt.Fprintf(&hash, "%q %v %v", j.Spec.Command.Argv, j.Spec.Artifacts, j.Spec.Python)
	for _, file := range j.Spec.Files {
		_, _ = hash.Write(file.Data)
	}
	return process{job: j.ID, commandHash: hash.Sum64(), placedTick: placedTick}
}

// onlyWorkerDiffers reports whether a failure on one worker and a success on another show that the first
// worker is to blame. They must have run the same command. The success must not have been placed later,
// because the user may have fixed the command's input in between.
func onlyWorkerDiffers(failure, success process) bool {
	return failure.commandHash == success.commandHash && success.placedTick <= failure.placedTick
}

// workPlacedSince returns those of a user's jobs that have a live process on a worker
// which was placed at or after tick.
func workPlacedSince(v *fsm.View, id model.WorkerID, user string, tick int64) map[model.JobID]bool {
	placed := make(map[model.JobID]bool)
	v.WorkerExecutors(id, func(e *model.Executor) bool {
		if e.PlacedTick < tick {
			return true
		}
		if j, ok := v.Job(e.Job); ok && j.Tenant().User == user {
			placed[e.Job] = true
		}
		return true
	})
	return placed
}
