package web

import (
	"cmp"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/widget"
)

// jobBadge needs the job's Wait to tell a job that is in trouble from one that runs or is merely next in line.
func jobBadge(job api.JobView) widget.Badge {
	b := widget.StateBadge(job.ShownState())
	// Many jobs that run well would take more executors. Only one that has none is held up.
	heldUp := job.Wait != nil && attention.Waits(&job)
	_, stalled := model.StalledStream(job.Streams)
	switch {
	case job.Killing && !job.Terminal:
		b = widget.Badge{State: string(model.ExecutorKilling), Tone: widget.TonePending}
	case job.Terminal, job.Crashing:
	case stalled:
		b.Tone, b.Note = widget.ToneWarning, "stream stalled"
	case heldUp && job.Wait.Never:
		b.Tone, b.Note = widget.ToneWarning, "cannot start"
	case job.Wait != nil && job.Wait.Code == api.WhyBackoff:
		b.Tone, b.Note = widget.ToneWarning, "retrying"
	case job.Batch != nil && job.Batch.Failed > 0:
		b.Tone, b.Note = widget.ToneWarning, "has failed indexes"
	case heldUp && job.Failures > 0:
		b.Tone, b.Note = widget.ToneWarning, "waits after failures"
	case heldUp && job.State == model.JobRunning:
		b.Tone, b.Note = widget.ToneWarning, "has no executor"
	case heldUp && job.Wait.Position > 0:
		b.Note = fmt.Sprintf("position %s in the queue", widget.Number(job.Wait.Position))
	}
	return b
}

func processBadge(e api.ExecutorView) widget.Badge {
	b := widget.StateBadge(e.ShownState())
	b.Note = exitStatus(e)
	if b.Tone == widget.ToneSucceeded && markKind(e.Cause) == markFailure {
		b.Tone = widget.ToneFailed // such as an executor that should not have exited
	}
	return b
}

func streamBadge(s model.Stream) widget.Badge {
	tones := map[model.StreamState]string{
		model.StreamStalled: widget.ToneWarning, model.StreamFailed: widget.ToneFailed,
		model.StreamStarting: widget.TonePending,
	}
	return widget.Badge{State: string(s.State), Tone: cmp.Or(tones[s.State], widget.ToneHealthy)}
}

// workerBadge warns of an ALIVE worker with a reason, because that says why the worker gets no work.
func workerBadge(w api.WorkerView) widget.Badge {
	b := widget.StateBadge(w.State)
	if w.State == model.WorkerAlive && w.Reason != "" {
		b.Tone, b.Note = widget.ToneWarning, "has a problem"
	}
	return b
}

// masterBadge shows a master's health. Without a leader, MasterView.Healthy only means that the master responds.
func masterBadge(m api.MasterView, s *Snapshot) widget.Badge {
	leaderless := s.Cluster.Staleness.Leader == ""
	switch {
	case !m.Alive:
		return widget.Badge{State: "down", Tone: widget.ToneFailed}
	case leaderless && m.Healthy:
		return widget.Badge{State: "reachable", Tone: widget.ToneNeutral}
	case leaderless:
		return widget.Badge{State: "unreachable", Tone: widget.ToneWarning}
	case !m.Healthy:
		return widget.Badge{State: "lagging", Tone: widget.ToneWarning}
	}
	return widget.Badge{State: "healthy", Tone: widget.ToneHealthy}
}
