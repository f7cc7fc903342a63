//go:build linux

package cli

import (
	"regexp"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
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
		const continuation = `hearth schedule run ingest --user \S+ --from 1999-12-21T02:00:00\+01:00 --to 1999-12-23T02:00:00\+01:00`
		s.match(backfill, cmdutil.ExitFailed, "starting 9 runs.*ingest, transform, check for 3 due times",
			`stopped at 1999-12-21T02:00:00\+01:00 \(1 of 3\), for which transform is FAILED`, "transform: .*7", continuation)
		s.match("schedule show check", 0, `^DUE ingest transform check\nTue Dec 21 02:00 FINISHED FAILED SKIPPED$`)
		s.match("schedule show ingest", 0, continuation)
		s.match("why -o wide check", 0, "the earlier step transform failed", "cause is in transform: .*7.*hearth why app-",
			`hearth schedule run transform --user \S+ --for 1999-12-21T02:00:00\+01:00`)
		s.match("schedule run check --for 1999-12-21", cmdutil.ExitRejected, "transform, which has not succeeded for 1999-12-21.*FAILED")
		s.match("schedule run check --for 1999-12-22", cmdutil.ExitRejected, "transform, which has not succeeded for 1999-12-22")
		s.match("schedule run check --for 1999-12-21 --only --wait", 0)
		s.match("rerun check", cmdutil.ExitRejected, "transform, which has not succeeded for 1999-12-21.*--only")
		s.match("schedule run check --wait", 0)
		s.match("rerun check --wait", 0) // transform knows nothing of that time

		s.match(submit+"transform --after ingest -- sleep 5", 0)
		s.match("schedule run transform --for 1999-12-21 --wait", 0, "the chain continues with check")
		time.Sleep(10 * time.Second)
		s.match("rerun ingest --only --wait", 0)
		time.Sleep(10 * time.Second)
		s.match(backfill, 0, `2 of 3: Wed 1999-12-22 02:00 \+01:00`, "has finished 3 due times")
		s.match("schedule show ingest", 0, `(\w{3} Dec 2\d 02:00 FINISHED FINISHED FINISHED\n){3}`)
		list := s.match("job list --all", 0, " DUE")
		if got := len(regexp.MustCompile(`check .* Dec 21 02:00`).FindAllString(list, -1)); got != 3 {
			t.Errorf("got %d runs of check for the first day, want 3:\n%s", got, list)
		}

		s.match(backfill+" --detach", 0, "starting 9 runs")
		time.Sleep(time.Second)
		s.match(submit+"check --after ingest -- true", cmdutil.ExitFailed, "while ingest has a run")
		s.match("schedule pause ingest", 0)
		s.match("schedule show ingest -o wide", 0, "stopped by a pause", `hearth schedule resume ingest --user \S+ && .*--from 1999-12-22T02:00:00\+01:00`)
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
		bob.match("rerun --detach "+run, cmdutil.ExitRejected, "older code.*--for 1999-01-01T00:00:00Z")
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
