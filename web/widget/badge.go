package widget

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Tones are the CSS classes of a state. hearth.css gives each a color and a symbol. Only the first two are green.
const (
	ToneHealthy   = "good"
	ToneSucceeded = "done"
	TonePending   = "busy"
	ToneWarning   = "warn"
	ToneFailed    = "bad"
	ToneNeutral   = "calm"
)

// Badge is the input of the template "badge".
type Badge struct {
	State string // the word that the CLI prints
	Tone  string
	// Note says in words what Tone adds to State, so that the color is never the only sign.
	Note string
}

// Tone returns the tone of a state if nothing else is known.
func Tone(state string) string {
	switch state {
	case string(model.WorkerAlive), string(model.JobRunning):
		return ToneHealthy
	case string(model.JobFinished), string(model.ExecutorExited), api.StateReleased:
		return ToneSucceeded
	case string(model.JobWaiting), string(model.ExecutorPlaced), string(model.ExecutorLaunching),
		string(model.WorkerRestarting), string(model.RunActive), string(model.RunQueued):
		return TonePending
	case string(model.WorkerUnreachable), string(model.WorkerDraining), string(model.WorkerDrained),
		string(model.ExecutorStuck), string(model.ExecutorDecommissioning),
		string(model.RunSkipped), string(model.RunMissed), api.StateCrashing:
		return ToneWarning
	case string(model.WorkerDead), string(model.JobFailed), string(model.ExecutorLost):
		return ToneFailed
	}
	return ToneNeutral
}

// StateBadge returns the badge of a state if nothing else is known.
func StateBadge(state any) Badge {
	b := Badge{State: fmt.Sprint(state)}
	b.Tone = Tone(b.State)
	if b.State == string(model.JobUnknown) {
		b.Note = "may have succeeded or failed"
	}
	return b
}
