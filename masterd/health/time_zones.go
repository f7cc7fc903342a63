package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
)

// maxNamedZones bounds the zones in the alarm.
const maxNamedZones = 4

// differentZones returns an alarm if a job's dates depend on its worker. It ignores the workers that are too old to
// report their zone.
func (m *Monitor) differentZones() map[string]string {
	if m.TimeZone == nil || m.TimeZone() != "" {
		return nil
	}
	workersIn := map[string][]string{}
	for w := range m.Workers {
		if zone := w.Offer.Labels[model.TimeZoneLabel]; zone != "" && !w.State.Gone() {
			workersIn[zone] = append(workersIn[zone], w.Offer.DisplayName())
		}
	}
	zones, now := slices.Sorted(maps.Keys(workersIn)), time.Now()
	if !slices.ContainsFunc(zones, func(zone string) bool { return !timezone.Same(zones[0], zone, now) }) {
		return nil
	}
	var parts []string
	for _, zone := range zones[:min(len(zones), maxNamedZones)] {
		parts = append(parts, zone+" on "+model.JoinFirst(workersIn[zone], maxNamedWorkers))
	}
	return map[string]string{api.SubjectWorkers: fmt.Sprintf("a job's dates depend on its worker (%s); "+
		"choose one zone with `hearth settings set time_zone=ZONE`", strings.Join(parts, "; "))}
}
