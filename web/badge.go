package web

import (
	"cmp"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// Tones are the CSS classes of a state. hearth.css gives each a color and a symbol. Only the first two are green.
const (
	toneHealthy   = "good"
	toneSucceeded = "done"
	tonePending   = "busy"
	toneWarning   = "warn"
	toneFailed    = "bad"
	toneNeutral   = "calm"
)

// badge is the input of the template "badge".
type badge struct {
	State string // the word that the CLI prints
	Tone  string
	// Note says in words what Tone adds to State, so that the color is never the only sign.
	Note string
}

// tone returns the tone of a state if nothing else is known.
func tone(state string) string {
	switch state {
	case string(model.WorkerAlive), string(model.JobRunning):
		return toneHealthy
	case string(model.JobFinished), string(model.ExecutorExited), api.StateReleased:
		return toneSucceeded
	case string(model.JobWaiting), string(model.ExecutorPlaced), string(model.ExecutorLaunching),
		string(model.WorkerRestarting), string(model.RunActive), string(model.RunQueued):
		return tonePending
	case string(model.WorkerUnreachable), string(model.WorkerDraining), string(model.WorkerDrained),
		string(model.ExecutorStuck), string(model.ExecutorDecommissioning),
		string(model.RunSkipped), string(model.RunMissed), api.StateCrashing:
		return toneWarning
	case string(model.WorkerDead), string(model.JobFailed), string(model.ExecutorLost):
		return toneFailed
	}
	return toneNeutral
}

// stateBadge returns the badge of a state if nothing else is known.
func stateBadge(state any) badge {
	b := badge{State: fmt.Sprint(state)}
	b.Tone = tone(b.State)
	if b.State == string(model.JobUnknown) {
		b.Note = "may have succeeded or failed"
	}
	return b
}

// jobBadge needs the job's Wait to tell a job that is in trouble from one that runs or is merely next in line.
func jobBadge(job api.JobView) badge {
	b := stateBadge(job.ShownState())
	// Many jobs that run well would take more executors. Only one that has none is held up.
	heldUp := job.Wait != nil && attention.Waits(&job)
	_, stalled := model.StalledStream(job.Streams)
	switch {
	case job.Killing && !job.Terminal:
		b = badge{State: string(model.ExecutorKilling), Tone: tonePending}
	case job.Terminal, job.Crashing:
	case stalled:
		b.Tone, b.Note = toneWarning, "stream stalled"
	case heldUp && job.Wait.Never:
		b.Tone, b.Note = toneWarning, "cannot start"
	case job.Wait != nil && job.Wait.Code == api.WhyBackoff:
		b.Tone, b.Note = toneWarning, "retrying"
	case job.Batch != nil && job.Batch.Failed > 0:
		b.Tone, b.Note = toneWarning, "has failed indexes"
	case heldUp && job.Failures > 0:
		b.Tone, b.Note = toneWarning, "waits after failures"
	case heldUp && job.State == model.JobRunning:
		b.Tone, b.Note = toneWarning, "has no executor"
	case heldUp && job.Wait.Position > 0:
		b.Note = fmt.Sprintf("position %s in the queue", number(job.Wait.Position))
	}
	return b
}

func processBadge(e api.ExecutorView) badge {
	b := stateBadge(e.ShownState())
	b.Note = exitStatus(e)
	if b.Tone == toneSucceeded && markKind(e.Cause) == markFailure { // such as an executor that should not have exited
		b.Tone = toneFailed
	}
	return b
}

func streamBadge(s model.Stream) badge {
	tones := map[model.StreamState]string{
		model.StreamStalled: toneWarning, model.StreamFailed: toneFailed, model.StreamStarting: tonePending,
	}
	return badge{State: string(s.State), Tone: cmp.Or(tones[s.State], toneHealthy)}
}

// workerBadge warns of an ALIVE worker with a reason, because that says why the worker gets no work.
func workerBadge(w api.WorkerView) badge {
	b := stateBadge(w.State)
	if w.State == model.WorkerAlive && w.Reason != "" {
		b.Tone, b.Note = toneWarning, "has a problem"
	}
	return b
}

// masterBadge shows a master's health. Without a leader, MasterView.Healthy only means that the master responds.
func masterBadge(m api.MasterView, s *Snapshot) badge {
	leaderless := s.Cluster.Staleness.Leader == ""
	switch {
	case !m.Alive:
		return badge{State: "down", Tone: toneFailed}
	case leaderless && m.Healthy:
		return badge{State: "reachable", Tone: toneNeutral}
	case leaderless:
		return badge{State: "unreachable", Tone: toneWarning}
	case !m.Healthy:
		return badge{State: "lagging", Tone: toneWarning}
	}
	return badge{State: "healthy", Tone: toneHealthy}
}
