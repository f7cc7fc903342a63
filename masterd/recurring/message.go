package recurring

import (
	"fmt"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// message is the JSON that a webhook gets; see docs/users/notifications.md. Slack and Mattermost show Text and
// ignore the rest, so no field may have a name that they interpret, such as type, channel or username.
type message struct {
	Text    string `json:"text"`
	ID      string `json:"id"`
	Event   string `json:"event"`
	Time    string `json:"time"`
	Cluster string `json:"cluster"`
	User    string `json:"user"`
	Name    string `json:"name"`
	Run     string `json:"run"`
	Due     string `json:"scheduled_time"`
	Reason  string `json:"reason"`
	URL     string `json:"url"`
	Dropped int    `json:"dropped"`
}

// messageOf returns the message for an event. webURL is the address of the web UI.
func messageOf(cluster, webURL string, job model.JobKey, e model.JobEvent) message {
	m := message{
		// The time is part of the ID, because a cluster that has lost the end of its log reuses numbers. The
		// cluster is not, because a restore into a rebuilt cluster repeats events.
		ID:    fmt.Sprintf("%d-%d", e.Wall, e.Number),
		Event: string(e.Kind), Time: model.RFC3339(e.Wall), Cluster: cluster,
		User: job.Owner, Name: job.Name, Run: string(e.Run), Reason: e.Reason, Dropped: e.Dropped,
		Due: e.ScheduledTime, URL: webURL + "/jobs/" + string(e.Run),
	}
	if e.Kind == model.EventSkipped || e.Run == "" {
		m.URL = webURL + api.ScheduleRef{User: job.Owner, Name: job.Name}.Path()
	}
	m.Text = fmt.Sprintf("Job %s of %s %s", literal(job.Name), literal(job.Owner), whatHappened(e.Kind))
	if m.Due != "" {
		m.Text += " (due " + m.Due + ")"
	}
	if e.Reason != "" {
		m.Text += ": " + literal(e.Reason)
	}
	if e.Dropped > 0 {
		m.Text += fmt.Sprintf("\nEarlier notifications of this job that could not be delivered: %d", e.Dropped)
	}
	m.Text += "\n" + m.URL
	return m
}

// inScheduleZone writes a due time in the time zone of j's schedule, which the FSM cannot do for a skipped one. It
// returns due unchanged if the schedule is gone. j may be nil.
func inScheduleZone(j *model.NamedJob, due string, key model.DueKey) string {
	at, err := time.Parse(time.RFC3339, due)
	if err != nil || j == nil || j.Schedule == nil {
		return due
	}
	table, err := NewTimetable(j)
	if err != nil {
		return due
	}
	return table.FormatDue(at.UnixMilli(), key)
}

func whatHappened(kind model.EventKind) string {
	switch kind {
	case model.EventCrashing:
		return "keeps crashing"
	case model.EventDown:
		return "is down"
	case model.EventSkipped:
		return "skipped a run"
	case model.EventBlocked:
		return "cannot start its next run"
	case model.EventFailed, model.EventStalled, model.EventRecovered:
	}
	return string(kind)
}

// literal quotes a user's text so that neither Slack nor Mattermost acts on it. A code span disables Markdown. Both
// expand <!channel> and <URL|label> even there, and only Slack would decode &lt;, so angle brackets are replaced. A
// zero-width space breaks mentions and links.
func literal(text string) string {
	inert := strings.NewReplacer("`", "'", "<", "‹", ">", "›", "@", "@\u200b", "://", ":\u200b//")
	return "`" + inert.Replace(safetext.Line(text)) + "`"
}
