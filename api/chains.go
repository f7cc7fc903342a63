package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// A due time has a label, which all commands and pages show, and which every request accepts. For a schedule that is
// due at most once a day, the label is the local date, such as 2027-01-04. Otherwise it is the time in RFC 3339, with
// the offset of the schedule's zone.

// RunScheduleRequest starts a schedule's current submission: for the present time, for one past due time, or for each
// due time of a range. Times are dates or times as model.ParsePeriod reads them, in the schedule's time zone.
type RunScheduleRequest struct {
	Schedule ScheduleRef
	For      string
	// From and To start a backfill. A date includes its whole day.
	From, To string
	// Only keeps the later steps of a pipeline from following, and ignores the state of the earlier ones.
	Only bool
	// Missing runs only what has not succeeded, in the schedule, its predecessors and its successors. It starts a
	// backfill, also with For.
	Missing bool
	// DryRun returns the plan, and starts nothing.
	DryRun bool
}

// Validate checks which times are set. The error wraps model.ErrInvalid.
func (r RunScheduleRequest) Validate() error {
	needsTimes := r.Missing || r.DryRun
	switch {
	case r.For != "" && r.From+r.To != "":
		return fmt.Errorf("%w: --for names one time, so it takes neither --from nor --to", model.ErrInvalid)
	case (r.From == "") != (r.To == ""):
		return fmt.Errorf("%w: a range needs both --from and --to; for a single time, use --for", model.ErrInvalid)
	case needsTimes && r.For+r.From == "":
		return fmt.Errorf("%w: --missing and --dry-run apply to due times: add --from and --to, or --for",
			model.ErrInvalid)
	}
	return nil
}

// IsBackfill reports whether the request is for a backfill, and not for a single job.
func (r RunScheduleRequest) IsBackfill() bool { return r.From != "" || r.Missing }

// RunPlan says what a RunScheduleRequest runs if every run succeeds.
type RunPlan struct {
	// DueCount counts the due times that get a run, and RunCount the runs.
	DueCount int        `json:"due_count"`
	RunCount int        `json:"run_count"`
	Runs     []PlanPart `json:"runs"`
	// Blocked has the steps that cannot run, and Unknown those that may have succeeded, and so do not run.
	Blocked []PlanPart `json:"blocked"`
	Unknown []PlanPart `json:"unknown"`
	// Truncated is set if a list has more than MaxPlanParts parts. The counts are still complete.
	Truncated bool `json:"truncated"`
}

// MaxPlanParts bounds each list of a RunPlan.
const MaxPlanParts = 400

// Whole reports whether all steps will have succeeded for all due times afterwards.
func (p *RunPlan) Whole() bool { return len(p.Blocked)+len(p.Unknown) == 0 }

// PlanPart is Count consecutive due times with the same steps. From and To are labels.
type PlanPart struct {
	From   string   `json:"from"`
	To     string   `json:"to"`
	Count  int      `json:"count"`
	Steps  []string `json:"steps"`
	Reason string   `json:"reason"` // why the first of the steps is blocked
}

// Times names the part's due times.
func (p PlanPart) Times() string {
	if p.From == p.To {
		return p.From
	}
	return p.From + " to " + p.To
}

// RerunRequest starts a terminated job again.
type RerunRequest struct {
	ID   model.JobID // as JobRequest.ID, except that a name selects its latest run
	Only bool        // as in RunScheduleRequest
}

// PipelineRequest selects a window of due times of the pipeline that a schedule is part of.
type PipelineRequest struct {
	Schedule ScheduleRef
	// Until is the last due time of the window, as in RunScheduleRequest.To. Empty means the latest.
	Until string
	// Rows is the number of due times. 0 means DefaultPipelineRows, and the limit is MaxPipelineRows.
	Rows int
}

// The values of PipelineRequest.Rows.
const (
	DefaultPipelineRows = 31
	MaxPipelineRows     = 400
)

// ChainView is a grid of some due times and all steps of a pipeline.
type ChainView struct {
	// User, TimeZone and Daily are as in the ScheduleView of the first step.
	User     string      `json:"user"`
	TimeZone string      `json:"time_zone"`
	Daily    bool        `json:"daily"`
	Steps    []ChainStep `json:"steps"` // each before its successors
	Rows     []ChainRow  `json:"rows"`  // the latest first
	// ByHand has the latest runs that belong to no due time.
	ByHand []ChainRow `json:"by_hand"`
	// Earlier is the PipelineRequest.Until of the window before this one, or empty if nothing is recorded there.
	Earlier string `json:"earlier"`
	// Backfills holds the active backfills of all steps, and their ScheduleView.StoppedBackfills.
	Backfills []BackfillView `json:"backfills"`
}

// ChainStep is a column of a ChainView. The fields are as in ScheduleView.
type ChainStep struct {
	Name         string   `json:"name"`
	After        string   `json:"after"`
	Predecessors []string `json:"predecessors"`
	Paused       bool     `json:"paused"`
	Queue        string   `json:"queue"`
}

// ChainRow has one cell for each step.
type ChainRow struct {
	Due   string      `json:"due"` // the label
	DueAt string      `json:"due_at"`
	Cells []ChainCell `json:"cells"`
}

// ChainCell is what has become of a step for a due time.
type ChainCell struct {
	Status model.DueStatus `json:"status"`
	// State is that of the model.Outcome. It is empty if the step has neither a run nor a reason.
	State model.RunState `json:"state"`
	// ID is empty if there is no job, or if a successful one has left the history. ElapsedMs is then 0.
	ID        model.JobID `json:"id"`
	Reason    string      `json:"reason"`
	ElapsedMs int64       `json:"elapsed_ms"`
}

// Later returns the steps that run after the named one. c may be nil.
func (c *ChainView) Later(name string) (later []ChainStep) {
	if c == nil {
		return nil
	}
	reached := map[string]bool{name: true}
	for _, step := range c.Steps {
		if reached[step.After] || slices.ContainsFunc(step.Predecessors, func(p string) bool { return reached[p] }) {
			later, reached[step.Name] = append(later, step), true
		}
	}
	return later
}

// Pipelines groups a list of schedules by pipeline, each in the order of ChainView.Steps. A schedule without other
// steps is a group of its own. The list must have all schedules of each user.
func Pipelines(list []ScheduleView) (groups [][]ScheduleView) {
	type id struct{ user, name string }
	views, successors, grouped := map[id][]ScheduleView{}, map[id][]string{}, map[id]bool{}
	for _, v := range list {
		// A user may have a name twice, with and without a credential.
		views[id{v.User, v.Name}] = append(views[id{v.User, v.Name}], v)
		for _, before := range v.Predecessors {
			successors[id{v.User, before}] = append(successors[id{v.User, before}], v.Name)
		}
	}
	for _, v := range list {
		if grouped[id{v.User, v.Name}] {
			continue
		}
		predecessorsOf := func(name string) (names []string) {
			for _, step := range views[id{v.User, name}] {
				names = append(names, step.Predecessors...)
			}
			return names
		}
		successorsOf := func(name string) []string { return successors[id{v.User, name}] }
		var group []ScheduleView
		for _, name := range model.PipelineOf(v.Name, predecessorsOf, successorsOf) {
			group, grouped[id{v.User, name}] = append(group, views[id{v.User, name}]...), true
		}
		groups = append(groups, group)
	}
	return groups
}

// DueView is a model.Outcome that tells how a schedule is doing.
type DueView struct {
	// Due is the label of the first of Count due times. For a run by hand it is the run's time, and ByHand is set.
	Due    string          `json:"due"`
	Count  int             `json:"count"`
	ByHand bool            `json:"by_hand"`
	Status model.DueStatus `json:"status"`
	State  model.RunState  `json:"state"`
	ID     model.JobID     `json:"id"`
	Reason string          `json:"reason"`
	// Queue is that of the run. It decides who may read Reason.
	Queue     string `json:"queue"`
	StoppedBy string `json:"stopped_by"`
	// Since is when the outcome came about, or empty if the schedule no longer lists its entry.
	Since string `json:"since"`
}

// DueViewOf describes an outcome of a schedule, or returns nil for the zero one. label names a due time. The caller
// must hide Reason from readers without access to Queue.
func DueViewOf(j *model.NamedJob, o model.Outcome, label func(model.DueKey) string) *DueView {
	if o.State == "" {
		return nil
	}
	v := &DueView{
		Count: 1, Status: o.Status(), State: o.State, ID: o.Job, Reason: o.Describe(), Queue: j.Queue,
		StoppedBy: o.StoppedBy,
	}
	key := o.Period.Key
	if entry, ok := j.EntryOf(o); ok {
		key, v.Count = entry.Key(), max(1, entry.DueCount)
		v.ID, v.Reason, v.Queue = entry.ID, cmp.Or(entry.Reason, v.Reason), entry.Queue
		v.Since = model.RFC3339(cmp.Or(entry.EndedWall, entry.SubmittedWall))
	}
	if key != 0 { // a job from before the schedule has none
		v.Due = label(key)
	}
	v.ByHand = key <= 0
	return v
}

// BackfillView is a model.Backfill. Times that end in At are as in ScheduleView.
type BackfillView struct {
	Step    string         `json:"step"`  // the schedule that has the backfill
	Index   uint64         `json:"index"` // as in RunResponse
	State   model.RunState `json:"state"`
	Count   int            `json:"count"`
	Started int            `json:"started"`
	Only    bool           `json:"only"`
	Missing bool           `json:"missing"`
	// Current is the label of the due time that the backfill is at, if any. From and To span what it has not completed.
	Current      string      `json:"current"`
	From         string      `json:"from"`
	To           string      `json:"to"`
	CurrentAt    string      `json:"current_at"`
	NextAt       string      `json:"next_at"`
	LastAt       string      `json:"last_at"`
	StoppedBy    string      `json:"stopped_by"`
	StoppedByRun model.JobID `json:"stopped_by_run"`
}

// BackfillViewOf describes a backfill of a step. label names a due time, and at gives its time.
func BackfillViewOf(step string, b *model.Backfill, label, at func(model.DueKey) string) BackfillView {
	current, next := cmp.Or(b.Current, model.DueKey(b.CurrentWall)), cmp.Or(b.Next, model.DueKey(b.NextWall))
	last := cmp.Or(b.Last, model.DueKey(b.LastWall))
	v := BackfillView{
		Step: step, Index: b.Index, State: b.State, Count: max(b.Count, b.Started), Started: b.Started, Only: b.Only,
		Missing: b.Missing, From: label(cmp.Or(b.Remainder().Key, current, next, last)),
		To: label(last), LastAt: at(last), StoppedBy: b.StoppedBy, StoppedByRun: b.StoppedByRun,
	}
	if current != 0 {
		v.Current, v.CurrentAt = label(current), at(current)
	}
	if next != 0 {
		v.NextAt = at(next)
	}
	return v
}

// Stopped reports whether the backfill has ended without finishing.
func (b BackfillView) Stopped() bool {
	return b.State != model.RunActive && b.State != model.RunFinished
}

// Failed reports whether the backfill has stopped without anybody asking for that.
func (b BackfillView) Failed() bool {
	return b.Stopped() && b.State != model.RunPaused && b.State != model.RunStopped
}

// Describe says how far the backfill has got.
func (b BackfillView) Describe() string {
	position := fmt.Sprintf("%s (%d of %d)", cmp.Or(b.Current, b.CurrentAt), b.Started, b.Count)
	if b.Started == 0 {
		position = "its start"
	}
	switch {
	case b.State == model.RunActive:
		return "is at " + position
	case !b.Stopped():
		return fmt.Sprintf("has finished %s, up to %s", model.Plural(b.Started, "due time"), cmp.Or(b.To, b.LastAt))
	case b.State == model.RunPaused:
		return "was stopped by a pause at " + position
	case b.State == model.RunStopped:
		return "was stopped at " + position
	case b.State == model.RunMissed:
		return "was stopped by a restore or a recovery of the cluster at " + position
	case b.StoppedBy == "":
		return fmt.Sprintf("has stopped at %s, which has been repaired since", position)
	case b.StoppedByRun == "":
		return fmt.Sprintf("has stopped at %s, for which %s did not start", position, b.StoppedBy)
	}
	return fmt.Sprintf("has stopped at %s, for which %s is %s (%s)", position, b.StoppedBy, b.State, b.StoppedByRun)
}

// Request returns the request that continues a stopped backfill of a user's step.
func (b BackfillView) Request(user string) RunScheduleRequest {
	return RunScheduleRequest{
		Schedule: ScheduleRef{User: user, Name: b.Step}, From: b.From, To: b.To, Only: b.Only, Missing: true,
	}
}

// Continuation returns Request as a command.
func (b BackfillView) Continuation(user string) string { return b.Request(user).Command() }

// Command returns the command that sends a request for a range of labels.
func (r RunScheduleRequest) Command() string {
	command := fmt.Sprintf("hearth schedule run %s --user %s --from %s --to %s",
		safetext.ShellWord(r.Schedule.Name, "NAME"), safetext.ShellWord(r.Schedule.User, "USER"), r.From, r.To)
	if r.Missing {
		command += " --missing"
	}
	if r.Only {
		command += " --only"
	}
	return command
}
