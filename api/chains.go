package api

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// RunQueued is the state of a ChainCell whose run waits for the step's present job.
const RunQueued model.RunState = "QUEUED"

// RunScheduleRequest starts a schedule's current submission: for the present time, for one past due time, or for each
// due time of a range. Times are dates or times as model.ParsePeriod reads them, in the schedule's time zone.
type RunScheduleRequest struct {
	Schedule ScheduleRef
	For      string
	// From and To start a backfill. A date includes its whole day.
	From, To string
	// Only keeps the later steps of a chain from following, and ignores the state of the earlier ones.
	Only bool
}

// Validate checks which times are set. The error wraps model.ErrInvalid.
func (r RunScheduleRequest) Validate() error {
	switch {
	case r.For != "" && r.From+r.To != "":
		return fmt.Errorf("%w: --for names one time, so it takes neither --from nor --to", model.ErrInvalid)
	case (r.From == "") != (r.To == ""):
		return fmt.Errorf("%w: a range needs both --from and --to; for a single time, use --for", model.ErrInvalid)
	}
	return nil
}

// RerunRequest starts a terminated job again.
type RerunRequest struct {
	ID   model.JobID // as JobRequest.ID, except that a name selects its latest run
	Only bool        // as in RunScheduleRequest
}

// ChainView is a grid of the latest due times and all steps of a chain.
type ChainView struct {
	Steps []ChainStep `json:"steps"` // each before its successors
	Rows  []ChainRow  `json:"rows"`  // the latest first
}

// ChainStep is a column of a ChainView.
type ChainStep struct {
	Name   string `json:"name"`
	After  string `json:"after"`
	Paused bool   `json:"paused"`
}

// ChainRow has one cell for each step.
type ChainRow struct {
	DueAt string      `json:"due_at"`
	Cells []ChainCell `json:"cells"`
}

// ChainCell is the latest entry of a step for a due time. State is empty if there is none.
type ChainCell struct {
	State model.RunState `json:"state"`
	ID    model.JobID    `json:"id"`
}

// Later returns the steps that run after the named one. c may be nil.
func (c *ChainView) Later(name string) (later []ChainStep) {
	if c == nil {
		return nil
	}
	for _, step := range c.Steps {
		if step.After == name || slices.ContainsFunc(later, func(s ChainStep) bool { return s.Name == step.After }) {
			later = append(later, step)
		}
	}
	return later
}

// BackfillView is a model.Backfill, with times as in ScheduleView.
type BackfillView struct {
	Index        uint64         `json:"index"` // as in RunResponse
	State        model.RunState `json:"state"`
	Count        int            `json:"count"`
	Started      int            `json:"started"`
	Only         bool           `json:"only"`
	CurrentAt    string         `json:"current_at"`
	NextAt       string         `json:"next_at"`
	LastAt       string         `json:"last_at"`
	StoppedBy    string         `json:"stopped_by"`
	StoppedByRun model.JobID    `json:"stopped_by_run"`
}

// Stopped reports whether the backfill has ended without finishing.
func (b *BackfillView) Stopped() bool {
	return b.State != model.RunActive && b.State != model.RunState(model.JobFinished)
}

// Describe says how far the backfill has got.
func (b *BackfillView) Describe() string {
	position := fmt.Sprintf("%s (%d of %d)", b.CurrentAt, b.Started, b.Count)
	if b.Started == 0 {
		position = "its start"
	}
	switch {
	case b.State == model.RunActive:
		return "is at " + position
	case !b.Stopped():
		return fmt.Sprintf("has finished %s, up to %s", model.Plural(b.Started, "due time"), b.CurrentAt)
	case b.State == model.RunPaused:
		return fmt.Sprintf("was stopped by a pause at %s", position)
	case b.StoppedByRun == "":
		return fmt.Sprintf("has stopped at %s, for which %s did not start", position, b.StoppedBy)
	}
	return fmt.Sprintf("has stopped at %s, for which %s is %s (%s)", position, b.StoppedBy, b.State, b.StoppedByRun)
}

// Continuation returns the command that continues the schedule's stopped backfill, or "" if nothing is left. It repeats
// the due time that has failed from the first step on, because a later step's failure may have its cause there.
func (v ScheduleView) Continuation() string {
	b := v.Backfill
	if b == nil {
		return ""
	}
	from := b.CurrentAt
	if b.State == model.RunPaused || from == "" { // a pause lets the current time finish
		from = b.NextAt
	}
	if !b.Stopped() || from == "" {
		return ""
	}
	schedule := safetext.ShellWord(v.Name, "NAME") + " --user " + safetext.ShellWord(v.User, "USER")
	command := fmt.Sprintf("hearth schedule run %s --from %s --to %s", schedule, from, b.LastAt)
	if b.Only {
		command += " --only"
	}
	if v.Paused && b.State == model.RunPaused { // otherwise the following nights would stay paused
		command = "hearth schedule resume " + schedule + " && " + command
	}
	return command
}
