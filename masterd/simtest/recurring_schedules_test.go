//go:build linux

package simtest

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

func everyMinute(name string) api.SetScheduleRequest {
	spec := testcluster.Sleepers(name, 1)
	spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, 1, []string{"sleep", "2"}
	return api.SetScheduleRequest{Submission: spec, Cron: "* * * * *", TimeZone: "Asia/Kathmandu"}
}

func noError(c *testcluster.Cluster, err error) {
	if err != nil {
		c.Fatalf("%v", err)
	}
}

// sleepUntilDue returns the given time before the next full minute.
func sleepUntilDue(before time.Duration) {
	time.Sleep(time.Until(time.Now().Add(before).Truncate(time.Minute).Add(time.Minute - before)))
}

func TestSimSchedule_EachMinuteHasOneOutcomeAcrossFailoversAndLostQuorum(t *testing.T) {
	rounds := testtier.Size(1, 4)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(1)
		c.Settled(20 * time.Second)
		cl := c.Client()
		set, err := cl.SetSchedule(t.Context(), everyMinute("etl"))
		noError(c, err)
		for range rounds {
			for _, before := range []time.Duration{time.Duration(c.Rand.Intn(3)-1) * time.Millisecond, 0} {
				leader := c.Settled(40 * time.Second)
				sleepUntilDue(before)
				c.KillMaster(leader)
				time.Sleep(5 * time.Second)
				c.RestartMaster(leader)
			}
			lost := c.Masters(c.Settled(40 * time.Second))
			sleepUntilDue(10 * time.Millisecond) // the leader still proposes, and cannot commit
			for _, m := range lost {
				c.KillMaster(m)
			}
			time.Sleep(125 * time.Second)
			for _, m := range lost {
				c.RestartMaster(m)
			}
		}
		c.Settled(40 * time.Second)
		sleepUntilDue(-20 * time.Second)

		jobs := map[string]int{}
		count := func(a *model.Job) bool {
			jobs[a.Spec.ScheduledTime]++
			return true
		}
		c.View().ActiveApps(count)
		c.View().EndedApps(count)
		view, err := cl.Schedule(t.Context(), api.ScheduleRef{Name: "etl"})
		noError(c, err)
		noError(c, cl.ChangeSchedule(t.Context(), api.ScheduleRef{Name: "etl"}, model.ScheduleDelete))
		due, err := time.Parse(time.RFC3339, set.Schedule.Next[0])
		noError(c, err)
		missed := 0
		for _, run := range slices.Backward(view.Runs) {
			if want := due.Format(time.RFC3339); run.DueAt != want || !strings.HasSuffix(want, "+05:45") {
				c.Fatalf("got %+v, want the entry for %s", run, want)
			}
			if run.State == model.RunMissed {
				missed++
			} else if run.ID != "" {
				jobs[run.DueAt]--
			}
			due = due.Add(time.Duration(run.DueCount) * time.Minute)
		}
		maps.DeleteFunc(jobs, func(_ string, n int) bool { return n == 0 })
		if !due.After(time.Now()) || len(jobs) > 0 || missed != rounds || view.Runs[0].State != model.RunState(model.JobFinished) {
			c.Fatalf("got %+v and the extra jobs %v, want one job or reason for each minute, and %d outages", view.Runs, jobs, rounds)
		}
	})
}

func TestSimSchedule_KeepsItsUploadsAndSaysWhatARestoreLacks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etl.py")
	if err := os.WriteFile(path, []byte("print(1)"), 0o600); err != nil {
		t.Fatal(err)
	}
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.Uploads.Retention = 20 * time.Second }
		c.StartMasters(1)
		c.Settled(20 * time.Second)
		ctx, cl, ref := t.Context(), c.ClientAs("ann", "client"), api.ScheduleRef{Name: "etl"}
		file, err := client.HashFile(path)
		noError(c, err)
		req := everyMinute("etl")
		req.Cron, req.Submission.Artifacts = "@weekly", []model.Artifact{file.Artifact("etl.py")}
		if _, err := cl.SetSchedule(ctx, req); !errors.Is(err, model.ErrNotFound) {
			c.Fatalf("without the upload: got %v, want ErrNotFound", err)
		}
		submit := func(wantUpdated bool) {
			noError(c, cl.Upload(ctx, file, nil))
			if resp, err := cl.SetSchedule(ctx, req); err != nil || resp.Updated != wantUpdated || len(resp.Schedule.Next) != 3 {
				c.Fatalf("got %+v and %v, want three times and Updated = %t", resp, err, wantUpdated)
			}
		}
		wantProblem := func(want bool) {
			list, err := cl.Schedules(ctx, api.SchedulesRequest{})
			noError(c, err)
			if got := list.Schedules[0].Problems; strings.Contains(strings.Join(got, ""), `"etl.py"`) != want {
				c.Fatalf("got the problems %q, want a missing file: %t", got, want)
			}
			run, err := cl.RunSchedule(ctx, api.RunScheduleRequest{Schedule: ref})
			if errors.Is(err, model.ErrNotFound) != want {
				c.Fatalf("run: got %v, want a missing file: %t", err, want)
			}
			if !want {
				if a, ok := c.View().Job(run.ID); !ok || a.Spec.ScheduledTime == "" || a.Spec.TimeZone != "Asia/Kathmandu" {
					c.Fatalf("run: got %+v and %v, want a job with a scheduled time", a, err)
				}
				noError(c, cl.KillJob(ctx, run.ID, ""))
			}
		}
		submit(false)
		time.Sleep(time.Minute)
		wantProblem(false)
		_, err = c.ClientAs("bob", "client").RunSchedule(ctx, api.RunScheduleRequest{Schedule: ref})
		if !errors.Is(err, model.ErrNotFound) || !strings.Contains(err.Error(), `that of "ann"`) {
			c.Fatalf("another user: got %v, want an error that names ann", err)
		}

		backup, err := cl.SaveSnapshot(ctx, false)
		noError(c, err)
		noError(c, cl.ChangeSchedule(ctx, ref, model.ScheduleDelete))
		time.Sleep(time.Minute)
		noError(c, cl.RestoreSnapshot(ctx, backup))
		wantProblem(true)
		noError(c, cl.ChangeSchedule(ctx, ref, model.ScheduleResume)) // it was deleted, so it comes back paused
		submit(true)
		wantProblem(false)
	})
}
