package summary

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// State describes a copy of the replicated state.
type State struct {
	Cluster      string `json:"cluster"`
	Epoch        uint64 `json:"epoch"`
	Index        uint64 `json:"index"`
	FeatureLevel uint32 `json:"feature_level"`
	// LastEvent is the newest audit event, and LastEventAt is its time in RFC 3339 format.
	LastEvent   string `json:"last_event"`
	LastEventAt string `json:"last_event_at"`

	Workers       int `json:"workers"`
	ActiveApps    int `json:"active_apps"`
	EndedApps     int `json:"ended_apps"`
	ActiveDrivers int `json:"active_drivers"`
	Executors     int `json:"executors"`
	Schedules     int `json:"schedules"`
	// UsageDays counts the days in the usage ledger.
	UsageDays int `json:"usage_days"`
}

// Inspect verifies a snapshot as a restore would, and describes it.
func Inspect(snapshot []byte) (State, error) { return Read(bytes.NewReader(snapshot)) }

// Read is Inspect for a stream. If it succeeds, it has read all of r.
func Read(r io.Reader) (State, error) {
	v, err := fsm.ReadSnapshot(r)
	if err != nil {
		return State{}, err
	}
	return Of(v), nil
}

// Of describes v.
func Of(v *fsm.View) State {
	last, _ := v.LastEvent()
	schedules := 0
	for range v.Schedules {
		schedules++
	}
	return State{
		Cluster: v.Cluster().ID, Epoch: v.Cluster().Epoch, Index: v.Index(), FeatureLevel: v.FeatureLevel(),
		LastEvent: strings.TrimSpace(last.Action + " " + last.Object), LastEventAt: model.RFC3339(last.Wall),
		Workers: v.CountWorkers(), ActiveApps: v.CountActiveApps(), EndedApps: v.CountEndedApps(),
		ActiveDrivers: v.CountActiveDrivers(), Executors: v.CountExecutors(), UsageDays: v.CountLedgerDays(),
		Schedules: schedules,
	}
}

// Describe returns one line for each fact, with the values aligned.
func (s State) Describe() string {
	return fmt.Sprintf(`cluster       %s, epoch %d, feature level %d
index         %d
last event    %s %s
workers       %d
applications  %d active, %d ended
drivers       %d active
executors     %d
schedules     %d
usage         %d days
`, s.Cluster, s.Epoch, s.FeatureLevel, s.Index, s.LastEventAt, s.LastEvent, s.Workers, s.ActiveApps, s.EndedApps,
		s.ActiveDrivers, s.Executors, s.Schedules, s.UsageDays)
}
