package web

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
)

// notices is the input of the template "notices", which the pages of a pipeline and of each of its steps begin with.
type notices struct {
	User      string
	Back      string // the page that shows them
	Backfills []backfillNotice
	// Failing has the steps with failed due times, up to maxFailingSteps, and MoreFailing counts the others.
	Failing     []api.ScheduleView
	MoreFailing int
	Blocked     []api.ScheduleView // the steps with Problems
}

// maxFailingSteps keeps the notices from pushing the grid off the screen.
const maxFailingSteps = 3

type backfillNotice struct {
	api.BackfillView
	// Text describes the backfill up to the ID of the run that has stopped it, which the page links to.
	Text string
	Path string // of the step that has the backfill
	// Question confirms the button Stop or Dismiss, and Continue is the URL of a dialog. Both are empty unless the
	// viewer may run the step.
	Question, Continue string
}

// noticesOf returns the backfills of a pipeline, and the trouble of some of its steps.
func noticesOf(who api.Reader, c api.ChainView, steps []api.ScheduleView, back string) notices {
	n := notices{User: c.User, Back: back}
	for _, b := range c.Backfills {
		notice := backfillNotice{BackfillView: b, Text: describeBackfill(b), Path: schedulePath(c.User, b.Step)}
		switch {
		case !mayRunStep(who, c, b.Step):
		case b.Stopped():
			req := b.Request(c.User)
			notice.Question = dismissQuestion(b.Step, c.Backfills)
			notice.Continue = dialogPath(c.User, b.Step, url.Values{
				"from": {req.From}, "to": {req.To},
				"missing": {strconv.FormatBool(req.Missing)}, "only": {strconv.FormatBool(req.Only)},
			})
		default:
			notice.Question = fmt.Sprintf("Stop the backfill of %s? %s", b.Step, effectOfStop(b))
		}
		n.Backfills = append(n.Backfills, notice)
	}
	for _, step := range steps {
		if step.FailedCount > 0 {
			n.Failing = append(n.Failing, step)
		}
		if len(step.Problems) > 0 {
			n.Blocked = append(n.Blocked, step)
		}
	}
	n.MoreFailing = max(0, len(n.Failing)-maxFailingSteps)
	n.Failing = n.Failing[:len(n.Failing)-n.MoreFailing]
	return n
}

// describeBackfill is api.BackfillView.Describe with times as pages show them, and without the ID at its end.
func describeBackfill(b api.BackfillView) string {
	b.Current, b.To = dueLabel(cmp.Or(b.Current, b.CurrentAt)), dueLabel(b.To)
	return strings.TrimSuffix(b.Describe(), " ("+string(b.StoppedByRun)+")")
}

// effectOfStop says what stopping an active backfill cancels.
func effectOfStop(b api.BackfillView) string {
	return fmt.Sprintf("Active runs and their later steps finish. This cancels the rest, %s up to %s, "+
		"until somebody continues the backfill.", counted(b.Count-b.Started, "due time"), dueLabel(b.To))
}

// dismissQuestion names all stopped backfills of a step, because they are dismissed together.
func dismissQuestion(step string, backfills []api.BackfillView) string {
	var ranges []string
	for _, b := range backfills {
		if b.Step == step && b.Stopped() {
			ranges = append(ranges, dueRange(b.From, b.To))
		}
	}
	return fmt.Sprintf("Dismiss the rest of the backfill of %s, for %s? "+
		"Nothing runs, and the due times that have failed or never run stay so.", step, strings.Join(ranges, " and "))
}

// pauseQuestion says what a pause of a step stops, and what goes on.
func pauseQuestion(s scheduleRow, c api.ChainView) string {
	text := fmt.Sprintf("Pause %s? Due times that pass during the pause do not run", s.Name)
	if len(c.Later(s.Name)) > 0 {
		text += ", nor do its later steps"
	}
	text += "."
	own := slices.IndexFunc(c.Backfills, func(b api.BackfillView) bool { return b.Step == s.Name && !b.Stopped() })
	if own >= 0 {
		b := c.Backfills[own]
		text += fmt.Sprintf(" This also stops its backfill and cancels %s up to %s, which Resume does not bring back.",
			counted(b.Count-b.Started, "due time"), dueLabel(b.To))
	}
	var others strings.Builder
	for _, b := range c.Backfills {
		if b.Step != s.Name && !b.Stopped() {
			others.WriteString(" The backfill of " + b.Step + " goes on without this step.")
		}
	}
	text += others.String()
	if s.Active.ID != "" {
		text += " The active run continues."
	}
	return text
}
