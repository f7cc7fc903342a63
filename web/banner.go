package web

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/web/widget"
)

// banner serves a page that has nothing but the banner. Pages that are not refreshed as a whole poll it.
func (h *Handler) banner(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	h.render(w, r, http.StatusOK, "banner", frame{Title: "Cluster health", Snap: s})
	return nil
}

// Health is the line that begins the first page and `hearth status`.
func (s *Snapshot) Health() attention.ClusterHealth { return s.health() }

// HealthTone returns the tone of Health.
func (s *Snapshot) HealthTone() string {
	switch level := s.health().Level; {
	case level == attention.Unavailable:
		return widget.ToneFailed
	case level == attention.Degraded, s.Cluster.Staleness.CatchingUp:
		return widget.ToneWarning
	}
	return widget.ToneHealthy
}

// Alarming reports whether something affects every user, so that every page has the line about health.
func (s *Snapshot) Alarming() bool {
	st := s.Cluster.Staleness
	return st.Leader == "" || st.CatchingUp || s.noWorkers != "" || len(s.Cluster.Alarms) > 0
}

// NoWorkers says why no worker accepts work. It is empty if one does.
func (s *Snapshot) NoWorkers() string { return s.noWorkers }

// AlarmEffect says what some kinds of alarm mean for those who run work.
type AlarmEffect struct {
	Kinds []api.AlarmKind
	Text  string
}

// AlarmEffects groups the active alarms by their effect. There are few effects, however many alarms there are.
func (s *Snapshot) AlarmEffects() []AlarmEffect {
	var out []AlarmEffect
	for _, a := range s.Cluster.Alarms {
		text := effectOf(a.Kind)
		i := slices.IndexFunc(out, func(e AlarmEffect) bool { return e.Text == text })
		if i < 0 {
			out = append(out, AlarmEffect{Kinds: []api.AlarmKind{a.Kind}, Text: text})
		} else if !slices.Contains(out[i].Kinds, a.Kind) {
			out[i].Kinds = append(out[i].Kinds, a.Kind)
		}
	}
	slices.SortFunc(out, func(a, b AlarmEffect) int { return cmp.Compare(a.Text, b.Text) })
	return out
}

func effectOf(kind api.AlarmKind) string {
	switch kind {
	case api.AlarmStoreStalled, api.AlarmDiskFull, api.AlarmMasterStuck:
		return "A master is out of service. Jobs keep running, but the cluster survives fewer failures."
	case api.AlarmStatesDiffer:
		return "The masters disagree about the cluster's state, so what you see may be wrong."
	case api.AlarmNameUnresolved:
		return "A host name does not resolve. Logs on that host may be unavailable."
	case api.AlarmSharedAccount:
		return "Some workers do not separate users: other jobs there can read your job's files and credentials."
	case api.AlarmTimeZones:
		return "The workers have different time zones, so a job's dates depend on where it runs."
	case api.AlarmSecretsKey:
		return "Jobs that use secrets may fail to start."
	case api.AlarmLogArchive:
		return "Logs may not be archived, and are then lost with their worker."
	case api.AlarmWebhook:
		return "Notifications are not reaching a webhook, so you may not hear of a failed job."
	case api.AlarmWorkerUnhealthy:
		return "A worker is unhealthy. New work goes to the others, and may wait longer."
	}
	return "The cluster has a fault."
}
