package outlier

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// work is an application or a cluster-mode driver, in the one form that the Detector needs for both.
type work struct {
	id      model.JobID // a driver's ID is converted to this type
	user    string
	profile model.Profile // the size of one process
	spec    *model.ProcessSpec
	// quickExitMs divides failures from successes. A process that exits with an error sooner than this after
	// its start counts against the worker. One that runs this long counts for it.
	quickExitMs int64
}

// findWork looks up the application or the cluster-mode driver that owns a process. A process's record names
// either by an AppID. ok is false if the record has been evicted.
func findWork(v *fsm.View, id model.JobID) (w work, ok bool) {
	if app, ok := v.App(id); ok {
		return work{
			id:          id,
			user:        model.AppUser(app),
			profile:     app.Spec.Profile,
			spec:        &app.Spec.ProcessSpec,
			quickExitMs: app.Spec.Policy().Failure.QuickExitMs,
		}, true
	}
	driver, ok := v.Driver(model.DriverID(id))
	if !ok {
		return work{}, false
	}
	w = work{
		id:          id,
		user:        driver.Tenant().User,
		profile:     driver.Spec.Profile(),
		spec:        &driver.Spec.ProcessSpec,
		quickExitMs: model.QuickExitMs,
	}
	if driver.Spec.Spark {
		w.quickExitMs = model.SparkQuickExitMs // a JVM takes longer to get to its first error
	}
	return w, true
}

// workerKind is equal for work that requires the same labels and the same kinds of resources. A job that
// succeeds without a GPU says nothing about the worker on which a GPU job has failed.
func (w work) workerKind() string {
	resourceNames := slices.Sorted(maps.Keys(w.profile.Resources))
	return fmt.Sprint(w.spec.Require, resourceNames)
}

// userScope returns the scope of the streaks and exclusions of the work's user.
func (w work) userScope() model.ExclusionScope { return model.ExclusionScope{User: w.user} }

// process is what a streak remembers of a failure or a success, to compare it with others.
type process struct {
	app         model.JobID
	commandHash uint64 // equal for processes with the same command line, files and Python environment
	placedTick  int64
}

var commandSeed = maphash.MakeSeed() //nolint:gochecknoglobals // constant for the life of the process

// process describes the process of this work that was placed at placedTick. The hash includes the files that
// were sent along, so an edited script is a new command even if the command line is the same.
func (w work) process(placedTick int64) process {
	var hash maphash.Hash // writes to it never fail
	hash.SetSeed(commandSeed)
	_, _ = fmt.Fprintf(&hash, "%q %v %v", w.spec.Command.Argv, w.spec.Artifacts, w.spec.Python)
	for _, file := range w.spec.Files {
		_, _ = hash.Write(file.Data)
	}
	return process{app: w.id, commandHash: hash.Sum64(), placedTick: placedTick}
}

// onlyWorkerDiffers reports whether a failure on one worker and a success on another show that the first
// worker is to blame. They must have run the same command. The success must not have been placed later,
// because the user may have fixed the command's input in between.
func onlyWorkerDiffers(failure, success process) bool {
	return failure.commandHash == success.commandHash && success.placedTick <= failure.placedTick
}

// workPlacedSince returns those of a user's applications and drivers that have a live process on a worker
// which was placed at or after tick.
func workPlacedSince(v *fsm.View, id model.WorkerID, user string, tick int64) map[model.JobID]bool {
	placed := make(map[model.JobID]bool)
	v.WorkerExecutors(id, func(e *model.Executor) bool {
		if e.PlacedTick < tick {
			return true
		}
		if w, _ := findWork(v, e.Job); w.user == user {
			placed[e.Job] = true
		}
		return true
	})
	return placed
}
