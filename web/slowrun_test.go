package web

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestJob_OnlyReadersOfTheLogsSeeWhyItWasSlow(t *testing.T) {
	const id = "driver-20261130120000-0042"
	s := newFake()
	s.snap.Ended = []api.JobView{{
		ID: id, User: "ada", Kind: model.KindSpark, State: model.JobFinished, Terminal: true, ElapsedMs: 60_000,
		Attempts: []api.ExecutorView{{Job: id, ID: 1, StdoutPath: "/log"}},
	}}
	s.log = `[{"id":3,"line":"etl.py:9","busy_ms":40000,"task_ms":40000,"gc_ms":30000}]`
	const notes = "/jobs/" + id + "/slow"
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/jobs/"+id), notes)
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, notes), "GARBAGE_COLLECTION", "stage 3 (etl.py:9) lost about 30s")
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, "/jobs/"+id), notes)
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, notes), "etl.py:9")
}

func TestSchedule_MarksASlowRun(t *testing.T) {
	s := scheduleFake()
	s.schedules[1].Runs = []api.RunView{
		{ID: "d", State: "FINISHED", ElapsedMs: 180_000},
		{ID: "c", State: "FINISHED", ElapsedMs: 60_000},
		{ID: "b", State: "FINISHED", ElapsedMs: 60_000},
		{ID: "a", State: "FINISHED", ElapsedMs: 60_000},
	}
	page := pageAs(s, "ada", model.RoleSubmitter, nightlyPath)
	inOrder(t, page, `id="d"`, "Slow: this run took 3m, over twice the median of 1m", `id="c"`)
	_, older, _ := strings.Cut(page, `id="c"`)
	lacks(t, older, "Slow:")
}
