//go:build linux

package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimChain_FailureRepairAndBackfill(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit = "submit --private-dir --name "
		s.match(submit+"transform --after ingest -- true", cmdutil.ExitFailed, `no schedule "ingest"`)
		s.match(submit+"ingest --schedule 0~2~*~*~* --time-zone Europe/Berlin -- sleep 5", 0)
		s.match(submit+"transform --after ingest --time-zone UTC -- true", cmdutil.ExitUsage, "omit --schedule and --time-zone")
		s.match(submit+"transform --after ingest -- fail 7", 0, "created schedule transform: after ingest")
		s.match(submit+"check --after transform -- sleep 5", 0)
		s.match("schedule list", 0, `^check \S+ after transform after transform`)
		s.match("schedule delete transform", cmdutil.ExitUsage, "check would never run again")

		s.match("schedule run ingest --for tomorrow", cmdutil.ExitUsage, "in the future")
		s.match("schedule run ingest --from 1999-12-21", cmdutil.ExitUsage, "both --from and --to")
		const backfill = "schedule run ingest --from 1999-12-21 --to 1999-12-23"
		const continuation = `hearth schedule run ingest --user \S+ --from 1999-12-21 --to 1999-12-23 --missing`
		s.match(backfill, cmdutil.ExitFailed, "starting 9 runs.*ingest, transform, check for 3 due times",
			`stopped at 1999-12-21 \(1 of 3\), for which transform is FAILED`, "transform: .*7", continuation)
		s.match("schedule show check", 0, `^DUE ingest transform check\n1999-12-23 NOT_RUN NOT_RUN NOT_RUN\n.*\n1999-12-21 SUCCEEDED FAILED NOT_RUN$`)
		s.match("schedule show ingest", 0, continuation)
		s.match("why -o wide check", 0, "the earlier step transform failed", "cause is in transform: .*7.*hearth why app-",
			`hearth schedule run transform --user \S+ --for 1999-12-21`)
		s.match("schedule run check --for 1999-12-21", cmdutil.ExitRejected, "transform, which has not succeeded for 1999-12-21.*it has failed")
		s.match("schedule run check --for 1999-12-22", cmdutil.ExitRejected, "transform, which has not succeeded for 1999-12-22")
		s.match("schedule run check --from 1999-12-21 --to 1999-12-23", cmdutil.ExitRejected,
			`hearth schedule run check --user \S+ --from 1999-12-21 --to 1999-12-23 --missing`)
		s.match("schedule run check --for 1999-12-21 --only --wait", 0)
		s.match("rerun check", cmdutil.ExitRejected, "transform, which has not succeeded for 1999-12-21.*--only")
		s.match("schedule run check --wait", cmdutil.ExitRejected, "name a due time with --for, or add --only")
		s.match("schedule run check --only --wait", 0)
		s.match("rerun check --wait", 0) // transform knows nothing of that time

		s.match(submit+"transform --after ingest -- sleep 5", 0)
		s.match("schedule run transform --for 1999-12-21 --wait", 0, "the pipeline continues with check")
		time.Sleep(10 * time.Second)
		s.match("rerun ingest --only --wait", 0)
		time.Sleep(10 * time.Second)
		s.match(backfill, 0, `2 of 3: 1999-12-22`, "has finished 3 due times")
		s.match("schedule show ingest", 0, `(1999-12-2\d SUCCEEDED SUCCEEDED SUCCEEDED\n){3}`)
		list := s.match("job list --all", 0, " DUE")
		if got := len(regexp.MustCompile(`check .* Dec 21 02:00`).FindAllString(list, -1)); got != 3 {
			t.Errorf("got %d runs of check for the first day, want 3:\n%s", got, list)
		}

		s.match(backfill+" --detach", 0, "starting 9 runs")
		time.Sleep(time.Second)
		s.match(submit+"check --after ingest -- true", cmdutil.ExitFailed, "while ingest has a run")
		s.match("schedule pause ingest", 0)
		s.match("kill ingest --wait", 0)
		s.match("schedule show ingest -o wide", 0, "stopped by a pause", continuation) // with the day that was killed
		s.match("schedule run ingest --from 1999-12-21 --to 1999-12-23 --missing", 0, "starting 9 runs")
	})
}

func TestSimChain_MissingRunsOnlyWhatHasNotSucceeded(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit, week = "submit --private-dir --name ", " --from 1999-12-20 --to 1999-12-24"
		s.match(submit+"orders --schedule 0~2~*~*~* --time-zone Asia/Tokyo -- sleep 1", 0)
		s.match(submit+"rates --schedule 0~9~*~*~* --time-zone America/New_York -- sleep 1", 0)
		s.match(submit+"report --after orders --after rates --after orders -- fail 7", 0, "after orders, rates", "--for DATE")
		s.match("schedule run orders --from 1999-12-20 --to 1999-12-22", 0, "starting 3 runs",
			"report cannot run for 1999-12-20 to 1999-12-22: report needs rates")
		s.match("schedule run orders --missing --dry-run"+week, cmdutil.ExitFailed, "1999-12-23 to 1999-12-24 orders$", "report cannot run")
		s.match("schedule run report --missing --dry-run"+week, 0,
			"^1999-12-20 to 1999-12-22 rates, report\n1999-12-23 to 1999-12-24 orders, rates, report\n12 runs for 5 due times")
		s.match("schedule run report --missing"+week, cmdutil.ExitFailed, "stopped at 1999-12-20", "to continue")

		s.match("schedule show report -o wide", 0, "for which report is FAILED", "^to continue .*--from 1999-12-20 --to 1999-12-24")
		s.match(submit+"report --after orders --after rates -- sleep 1", 0)
		s.match("schedule run report --for 1999-12-20 --wait", 0)
		s.match("status -o wide", 0, "SCHEDULE_FAILING report .*backfill has stopped at 1999-12-20 .*repaired", "--from 1999-12-21")
		s.match("schedule run report --missing"+week, 0, "starting 10 runs")
		s.match("schedule run report --missing"+week, 0, "nothing to run")
		s.match("schedule show orders", 0, `(1999-12-2\d SUCCEEDED SUCCEEDED SUCCEEDED\n){5}`)
		if got := s.match("job list --all", 0); strings.Count(got, "FINISHED") != 15 {
			t.Errorf("want 15 successes:\n%s", got)
		}

		// A stopped backfill has yet to repeat the days that it has not reached, until it is dismissed.
		s.match("schedule run orders --detach"+week, 0)
		time.Sleep(time.Second)
		s.match("schedule stop-backfill report", cmdutil.ExitUsage, "step orders has")
		s.match("schedule stop-backfill orders", 0, "to continue")
		time.Sleep(10 * time.Second)
		s.match("schedule run orders --missing --dry-run"+week, 0, "^1999-12-21 to 1999-12-24 orders, report$")
		s.match("schedule dismiss-backfill orders", 0)
		s.match("schedule run orders --missing --dry-run"+week, 0, "^0 runs")

		s.match(submit+"report --after orders -- sleep 1", 0)
		s.match(submit+"orders --schedule 0~2~*~*~1-5 -- sleep 1", 0)
		s.match(submit+"orders --schedule 0~2~*~*~* -- sleep 1", 0) // the record of weekdays says nothing about weekends
		s.match("schedule run orders --missing --from 1999-12-24 --to 1999-12-26", cmdutil.ExitFailed,
			"unknown whether orders, report succeeded for 1999-12-25 to 1999-12-26", "nothing to run")
	})
}

func TestSimChain_LatestDueTimeStaysFailed(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit = "submit --private-dir --name "
		s.match(submit+"a --schedule 0~2~*~*~* -- fail 7", 0)
		s.match(submit+"b --after a -- sleep 1", 0)
		s.match("schedule run a --wait", 7)
		s.match("status -o wide", 0, `SCHEDULE_FAILING b of \S+ \(since 2000-`)
		s.match("schedule run a --for 1999-12-31 --wait", 7)
		s.match(submit+"a --schedule 0~2~*~*~* -- sleep 1", 0)
		s.match("schedule run a --from 1999-11-04 --to 1999-12-05", 0)
		s.match("schedule run a --wait", 0) // it belongs to no date
		time.Sleep(5 * time.Second)
		s.match("why -o wide a", 0, "has FAILED", "the run for 1999-12-31", "--from 1999-12-31 --to 1999-12-31 --missing")
		s.match("why -o wide b", 0, "NOT_RUN for 1999-12-31", "the earlier step a")
		s.match("status -o wide", 0, "its run for 1999-12-31 failed")
		s.match("schedule list", 0, `^a .* FAILED .*1$`)

		old := s.match("schedule run a --for 1999-01-01 --only --detach", 0)
		time.Sleep(5 * time.Second)
		s.match("rerun --only --wait "+old, 0, `keeps the due time \S+\n(hearth: [^w]|[^h])`) // no warning of old code

		s.match(submit+"monrovia --schedule @daily --time-zone Africa/Monrovia -- fail 7", 0) // its offset had seconds
		s.match("schedule run monrovia --from 1971-01-01 --to 1971-01-03", cmdutil.ExitFailed, `stopped at 1971-01-01 \(1 of 3\)`)
	})
}

func TestSimChain_HintsAtLevel3NameCommandsThatItAccepts(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) { d.MaxFeatureLevel = fsm.FeatureLevel3 }
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		const submit, backfill = "submit --private-dir --name ", "schedule run a --from 1999-12-21 --to 1999-12-23"
		s.match(submit+"a --schedule @daily -- fail 7", 0)
		s.match(submit+"b --after a -- true", 0)
		s.match(backfill, cmdutil.ExitFailed, "to continue.*--from 1999-12-21 --to 1999-12-23`")
		s.match("schedule run b --for 1999-12-21", cmdutil.ExitRejected, "`hearth schedule run a --user \\S+ --for 1999-12-21`")
		s.match(submit+"a --schedule @daily -- sleep 600", 0)
		s.match(backfill+" --timeout 5s", cmdutil.ExitTimeout, "`hearth schedule pause a`")
		s.match("schedule stop-backfill a", cmdutil.ExitRejected, "pause the schedule")
	})
}

func TestSimChain_GridFindsUnlistedRunsInTheHistory(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit = "submit --private-dir --name "
		s.match(submit+"a --schedule @daily -- sleep 2", 0)
		s.match(submit+"b --after a -- fail 7", 0)
		s.match("schedule run a --from 1999-12-31 --to 1999-12-31", cmdutil.ExitFailed)
		s.match(submit+"b --after a -- sleep 1", 0)
		s.match("schedule run a --for 2000-01-01 --wait", 0)
		time.Sleep(5 * time.Second)
		s.match("schedule run a --from 1999-11-01 --to 1999-12-01", 0)
		v, err := s.c.Client().Schedule(t.Context(), api.ScheduleRef{User: client.UserName(), Name: "a"})
		if err != nil {
			t.Fatal(err)
		}
		row := v.Chain.Rows[1]
		if a, b := row.Cells[0], row.Cells[1]; row.Due != "1999-12-31" || a.ID == "" || a.ElapsedMs < 2000 || !strings.Contains(b.Reason, "7") {
			t.Errorf("got %+v, want the job and the duration of a, and the reason of b", row)
		}
	})
}

func TestSimChain_KillNamesTheQueuedTimesAndTheGridFits(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit = "submit --private-dir --name "
		s.match(submit+"a --schedule @daily -- sleep 1", 0)
		s.match(submit+"step0 --after a -- sleep 600", 0)
		for i := range 12 {
			s.match(fmt.Sprintf("%sstep%d --after step%d -- sleep 1", submit, i+1, i), 0)
		}
		s.match("schedule run a --for 1999-12-20 --wait", 0)
		time.Sleep(time.Second)
		s.match("schedule run a --for 1999-12-21 --wait", 0)
		s.match("schedule show a", 0, `^STEP a b\na \. \.\nstep0 W R$`, "^step12 W W$", "a=1999-12-21, b=1999-12-20")
		s.match("kill step0", 0, "step0 now starts 1 queued due time: 1999-12-21")
	})
}

func TestSimChain_GrantRunRepairsWithTheCurrentCodeOnly(t *testing.T) {
	runTeam(t, 1, func(_ *testing.T, x team) {
		ann, bob := x.invite("add ann"), x.invite("add bob --group oncall")
		const submit = "submit --private-dir --name ingest --schedule @yearly -- "
		ann.match(submit+"true", 0)
		ann.match("submit --private-dir --name check --after ingest -- true", 0)
		run := ann.match("schedule run ingest --detach --for 1999-01-01", 0)
		x.want("group grant oncall kill --user ann", 0)
		bob.match("kill "+run, 0)
		bob.match("rerun --detach "+run, cmdutil.ExitRejected, "may not rerun")
		bob.match("schedule pause ingest --user ann", cmdutil.ExitRejected, "grant run")
		bob.match("why -o wide check --user ann", 0, "the earlier step ingest was killed")

		x.want("group grant oncall run --user ann", 0)
		x.match("group list", 0, "^oncall - user:ann user:ann bob$")
		again := bob.match("rerun --detach "+run, 0, "keeps the due time 1999-01-01", "continues with check")
		bob.match("kill "+again, 0)
		time.Sleep(time.Second)
		ann.match(submit+"sleep 1", 0)
		bob.match("rerun --detach "+run, cmdutil.ExitRejected, "older code.*--for 1999-01-01`")
		bob.match("schedule run ingest --user ann --detach --for 1999-02-03", cmdutil.ExitUsage, "is not due at that time")
		bob.match("kill "+bob.match("schedule run ingest --user ann --detach --for 1998-01-01", 0), 0)
		oneOff := ann.match("submit --private-dir --detach --name ingest -- sleep 2", 0)
		bob.match("kill "+oneOff, 0)
		bob.match("rerun --detach "+oneOff, cmdutil.ExitRejected, "may not rerun")
		bob.match("schedule pause ingest --user ann", 0)
		bob.match("schedule delete check --user ann", cmdutil.ExitRejected, "may not delete")
		x.match("operator audit -o wide", 0, "bob .*run schedule", "bob .*pause schedule")
	})
}
