package exporter

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// maxJobSeries bounds the named jobs that have series. It is higher than maxLabelValues, because an alert needs
// the job's own series.
const maxJobSeries = 2000

// selectExportedJobs returns the jobs that have series. Users take turns, so that one with many names cannot
// displace the jobs of another. Each user's schedules come first, then their active jobs, then the latest.
func selectExportedJobs(jobs []*model.NamedJob) []*model.NamedJob {
	type candidate struct {
		job        *model.NamedJob
		class, age int64
		turn       int
	}
	all := make([]candidate, 0, len(jobs))
	seen := make(map[[2]string]bool, len(jobs))
	for _, j := range jobs {
		// A declared name can equal a verified one, which sorts first. A duplicate series would fail the scrape.
		labels := [2]string{j.Key.Owner, j.Key.Name}
		switch {
		case seen[labels]:
		case j.Schedule != nil:
			all = append(all, candidate{job: j})
		case j.ActiveRuns() > 0:
			all = append(all, candidate{job: j, class: 1})
		default:
			all = append(all, candidate{job: j, class: 2, age: -j.ChangeTick})
		}
		seen[labels] = true
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.age, b.age))
	})
	turns := map[string]int{}
	for i, c := range all {
		turns[c.job.Key.Owner]++
		all[i].turn = turns[c.job.Key.Owner]
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.turn, b.turn) })
	out := make([]*model.NamedJob, min(len(all), maxJobSeries))
	for i := range out {
		out[i] = all[i].job
	}
	return out
}

// namedJobGauges describe the outcomes of named jobs. They hold no reason, so every viewer may see them.
func namedJobGauges() []gauge {
	labels := []string{"queue", "user", "name"}
	// A job has no series if value returns false.
	job := func(name, help string, value func(j *model.NamedJob) (float64, bool)) gauge {
		return family(name, help, labels, func(s *scrape, _ Node, set func(float64, ...string)) {
			for _, j := range s.exportedJobs {
				if v, ok := value(j); ok {
					set(v, j.Queue, j.Key.Owner, j.Key.Name)
				}
			}
		})
	}
	return []gauge{
		job("hearth_job_last_success_timestamp_seconds", "When a run of the named job last succeeded; 0 if none has.",
			func(j *model.NamedJob) (float64, bool) { return secondsOf(j.LastSuccessWall), true }),
		job("hearth_job_last_failure_timestamp_seconds",
			"When a run of the named job last failed, crashed in a loop or was down; 0 if none has.",
			func(j *model.NamedJob) (float64, bool) { return secondsOf(j.LastFailureWall), true }),
		job("hearth_job_last_duration_seconds",
			"Time from the first placement to the end of the named job's latest terminated run.", lastDuration),
		job("hearth_job_active_runs", "Waiting and running runs of the named job, up to 30.",
			func(j *model.NamedJob) (float64, bool) { return float64(j.ActiveRuns()), true }),
		family("hearth_job_trouble",
			"1 for what went wrong last, until the named job recovers: failed, crashing, down or skipped.",
			append(slices.Clone(labels), "kind"), emitTrouble),
		job("hearth_schedule_paused", "1 if the schedule is paused.", func(j *model.NamedJob) (float64, bool) {
			return bit(j.Schedule != nil && j.Schedule.Paused), j.Schedule != nil
		}),
		job("hearth_schedule_next_due_timestamp_seconds", "The schedule's next due time; absent while it is paused.",
			func(j *model.NamedJob) (float64, bool) {
				if j.Schedule == nil || j.Schedule.Paused || j.Schedule.After != "" {
					return 0, false
				}
				return secondsOf(j.Schedule.NextDueWall), true
			}),
		job("hearth_schedule_last_due_timestamp_seconds",
			"The time up to which the schedule starts no more runs; in the future only after a wrong clock.",
			func(j *model.NamedJob) (float64, bool) {
				if j.Schedule == nil || j.Schedule.After != "" {
					return 0, false
				}
				return secondsOf(j.Schedule.LastDueWall), true
			}),
		job("hearth_schedule_due_since_success", "Due times that have passed since a run last succeeded.",
			func(j *model.NamedJob) (float64, bool) { return float64(dueSinceSuccess(j)), j.Schedule != nil }),
		single("hearth_jobs_omitted", "Named jobs that have no series, because there are too many.",
			func(s *scrape, _ Node) float64 { return float64(len(s.NamedJobs) - len(s.exportedJobs)) }),
		single("hearth_notifications_pending", "Events that wait for delivery to a webhook.",
			func(s *scrape, _ Node) (n float64) {
				for _, j := range s.NamedJobs {
					n += float64(len(j.Events))
				}
				return n
			}),
		single("hearth_notifications_dropped",
			"Events that the cluster has ever dropped, because too many were pending.",
			func(s *scrape, _ Node) float64 { return float64(s.DroppedEvents) }),
	}
}

func secondsOf(ms int64) float64 { return float64(ms) / 1000 }

func emitTrouble(s *scrape, _ Node, set func(float64, ...string)) {
	for _, j := range s.exportedJobs {
		// A job that its owner has killed, or whose schedule they have deleted, has not recovered but is over.
		ongoing := map[model.EventKind]bool{
			model.EventFailed: true, model.EventSkipped: j.Schedule != nil,
			model.EventCrashing: j.ActiveRuns() > 0, model.EventDown: j.ActiveRuns() > 0,
		}
		for kind, possible := range ongoing {
			set(bit(possible && j.Trouble == kind), j.Queue, j.Key.Owner, j.Key.Name, string(kind))
		}
	}
}

func lastDuration(j *model.NamedJob) (float64, bool) {
	var last model.Run
	for _, run := range j.Runs {
		if run.StartedWall > 0 && run.EndedWall > 0 && run.EndedWall >= last.EndedWall {
			last = run
		}
	}
	return secondsOf(max(0, last.EndedWall-last.StartedWall)), last.EndedWall > 0
}

// dueSinceSuccess does not count the due times of a pause, nor those that j.Runs no longer lists.
func dueSinceSuccess(j *model.NamedJob) (n int64) {
	for _, run := range j.Runs {
		first, last, count := run.Due.FirstWall, run.Due.LastWall, int64(run.DueCount)
		switch {
		case run.State == model.RunPaused, count == 0, last <= j.LastSuccessWall:
		case j.Schedule != nil && j.Schedule.After == "" && last > j.Schedule.LastDueWall: // from a wrong clock
		case first > j.LastSuccessWall:
			n += count
		default: // a long run has succeeded between two skips; assume that the due times are evenly spaced
			n += 1 + (count-1)*(last-j.LastSuccessWall-1)/(last-first)
		}
	}
	return n
}
