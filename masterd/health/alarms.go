package health

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Alarms is the set of active alarms on this master. Each alarm is logged once when it is raised
// and once when it clears. It is safe for concurrent use.
type Alarms struct {
	log  hclog.Logger
	wall func() time.Time

	mu     sync.Mutex
	active map[alarmKey]*alarm
}

type alarmKey struct {
	kind    api.AlarmKind
	subject string
}

type alarm struct {
	text  string
	since time.Time // monotonic
	wall  time.Time
}

// NewAlarms returns an empty set. wall supplies the displayed start times.
func NewAlarms(log hclog.Logger, wall func() time.Time) *Alarms {
	return &Alarms{log: log, wall: wall, active: make(map[alarmKey]*alarm)}
}

// set replaces all alarms of one kind. texts maps each subject to its message.
func (b *Alarms) set(kind api.AlarmKind, texts map[string]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, a := range b.active {
		if _, still := texts[key.subject]; key.kind == kind && !still {
			delete(b.active, key)
			lasted := time.Since(a.since).Round(time.Second)
			b.log.Info("alarm cleared", "alarm", string(kind), "about", key.subject, "after", lasted.String())
		}
	}
	for subject, text := range texts {
		key := alarmKey{kind, subject}
		if a := b.active[key]; a != nil {
			a.text = text
			continue
		}
		b.active[key] = &alarm{text: text, since: time.Now(), wall: b.wall()}
		b.log.Error("alarm", "alarm", string(kind), "about", subject, "what", text)
	}
}

// List returns the active alarms, oldest first. The result is never nil.
func (b *Alarms) List() []api.AlarmView {
	b.mu.Lock()
	defer b.mu.Unlock()
	keys := make([]alarmKey, 0, len(b.active))
	for key := range b.active {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(x, y alarmKey) int {
		return cmp.Or(
			b.active[x].since.Compare(b.active[y].since),
			cmp.Compare(x.kind, y.kind),
			cmp.Compare(x.subject, y.subject),
		)
	})
	out := make([]api.AlarmView, 0, len(keys))
	for _, key := range keys {
		a := b.active[key]
		since := model.RFC3339(a.wall.UnixMilli())
		out = append(out, api.AlarmView{Kind: key.kind, Subject: key.subject, Since: since, Text: a.text})
	}
	return out
}
