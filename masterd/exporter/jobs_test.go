package exporter

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
)

// failingNightly has succeeded at 1,000 s, failed once, and has skipped two due times behind its active run.
func failingNightly(owner string) *model.NamedJob {
	due := func(first, last int64) model.Span { return model.Span{FirstWall: first * 1000, LastWall: last * 1000} }
	return &model.NamedJob{
		Key: model.JobKey{Owner: owner, Verified: true, Name: "nightly"}, Queue: "etl",
		Schedule: &model.Schedule{LastDueWall: 6_000_000, NextDueWall: 7_000_000}, Trouble: model.EventSkipped,
		LastSuccessWall: 1_000_000, LastFailureWall: 2_090_000, Events: make([]model.JobEvent, 2),
		Runs: []model.Run{
			{State: model.RunMissed, Due: due(8000, 9000), DueCount: 2}, // from a deleted schedule, under a wrong clock
			{State: "FINISHED", Due: due(700, 700), DueCount: 1, StartedWall: 700_000, EndedWall: 1_000_000},
			{State: model.RunSkipped, Due: due(800, 1100), DueCount: 4},
			{State: "FAILED", Due: due(2000, 2000), DueCount: 1, StartedWall: 2_000_000, EndedWall: 2_090_000},
			{State: model.RunPaused, Due: due(3000, 3000), DueCount: 1},
			{State: model.RunActive, Due: due(4000, 4000), DueCount: 1, StartedWall: 4_000_000},
			{State: model.RunSkipped, Due: due(5000, 6000), DueCount: 2, Reason: "a private reason"},
		},
	}
}

func TestMetrics_NamedJobs(t *testing.T) {
	s, twin := newFake(), failingNightly("ada")
	twin.Key.Verified = false
	killed := &model.NamedJob{Key: model.JobKey{Owner: "ada", Name: "stream"}, Queue: "etl", Trouble: model.EventCrashing}
	down := &model.NamedJob{Key: model.JobKey{Owner: "ada", Name: "views"}, Queue: "etl", Trouble: model.EventDown, Runs: []model.Run{{State: model.RunActive}}}
	s.snap.NamedJobs, s.snap.DroppedEvents = []*model.NamedJob{failingNightly("ada"), twin, killed, down}, 3
	reg, _, _ := masterRegistry(s, follower)
	families, nightly := gather(t, reg), []string{"nightly", "etl", "ada"}
	for _, tc := range []struct {
		name   string
		labels []string
		want   float64
	}{
		{"hearth_job_last_success_timestamp_seconds", nightly, 1000},
		{"hearth_job_last_failure_timestamp_seconds", nightly, 2090},
		{"hearth_job_last_duration_seconds", nightly, 90},
		{"hearth_job_active_runs", nightly, 1},
		{"hearth_job_trouble", []string{"skipped", "nightly", "etl", "ada"}, 1},
		{"hearth_job_trouble", []string{"failed", "nightly", "etl", "ada"}, 0},
		{"hearth_job_trouble", []string{"crashing", "stream", "etl", "ada"}, 0},
		{"hearth_job_trouble", []string{"down", "views", "etl", "ada"}, 1},
		{"hearth_schedule_paused", nightly, 0},
		{"hearth_schedule_next_due_timestamp_seconds", nightly, 7000},
		{"hearth_schedule_last_due_timestamp_seconds", nightly, 6000},
		{"hearth_schedule_due_since_success", nightly, 5},
		{"hearth_notifications_pending", nil, 4},
		{"hearth_notifications_dropped", nil, 3},
	} {
		if got := value(t, families, tc.name, tc.labels...); got != tc.want {
			t.Errorf("%s%v: got %v, want %v", tc.name, tc.labels, got, tc.want)
		}
	}
	if got := len(families["hearth_schedule_paused"].GetMetric()); got != 1 {
		t.Errorf("got %d series of schedules, want 1", got)
	}
}

func TestMetrics_ManyNamesDisplaceOnlyTheirOwnersEndedJobs(t *testing.T) {
	s := newFake()
	for i := range maxJobSeries {
		s.snap.NamedJobs = append(s.snap.NamedJobs, &model.NamedJob{Key: model.JobKey{Owner: "ada", Name: fmt.Sprint(i)}, ChangeTick: 9})
	}
	s.snap.NamedJobs = append(s.snap.NamedJobs, failingNightly("ada"), &model.NamedJob{Key: model.JobKey{Owner: "bob", Name: "old"}})
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	value(t, families, "hearth_job_active_runs", "nightly", "etl", "ada")
	value(t, families, "hearth_job_active_runs", "old", "", "bob")
	if got, omitted := len(families["hearth_job_active_runs"].GetMetric()), value(t, families, "hearth_jobs_omitted"); got != maxJobSeries || omitted != 2 {
		t.Errorf("got %d series and %v omitted jobs, want %d and 2", got, omitted, maxJobSeries)
	}
}
