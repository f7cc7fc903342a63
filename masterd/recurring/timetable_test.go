package recurring

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

func TestTimetable_NewTimeZoneRulesLoseNoRun(t *testing.T) {
	at := func(day, hour int) int64 {
		return time.Date(2027, time.March, day, hour, 0, 0, 0, time.UTC).UnixMilli()
	}
	stored := at(2, 9) // computed while the zone was UTC
	for zone, want := range map[string][2]int64{
		"UTC":       {stored, at(3, 9)},
		"Etc/GMT-1": {stored, at(3, 8)}, // 09:00 has passed an hour ago
		"Etc/GMT+1": {0, at(2, 10)},
	} {
		s := &model.Schedule{Cron: "0 9 * * *", TimeZone: zone, LastDueWall: at(1, 9), NextDueWall: stored}
		table, err := NewTimetable(&model.NamedJob{Schedule: s})
		if err != nil {
			t.Fatal(err)
		}
		advance, due := table.due(stored)
		if got := [2]int64{due, advance.GetNextDueWall()}; got != want || advance.GetPassed() != nil {
			t.Errorf("%s: got the run and the next time %d, and passed %v; want %d", zone, got, advance.GetPassed(), want)
		}
	}
}
