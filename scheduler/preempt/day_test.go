package preempt_test

import (
	"math/rand/v2"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// day is the team of test/e2e/spark.TestSparkDeployment_WorkingDay in virtual time, without the day's faults.
type day struct {
	*team
	backfill  []*sparkJob
	stream    *sparkJob
	notebooks []*editor
}

// editor runs a query in a notebook, and then thinks for a while.
type editor struct {
	*sparkJob
	idleSeconds, thinkSeconds int64
}

func (d *day) between(least, most int64) int64 { return least + d.rnd.Int64N(most-least+1) }

// live runs the day for so many seconds.
func (d *day) live(seconds int64) {
	for range seconds {
		if d.stream != nil {
			d.stream.tasks = 8
		}
		for _, notebook := range d.notebooks {
			d.edit(notebook)
		}
		d.run(1)
	}
}

func (d *day) edit(e *editor) {
	if e.tasks > 0 {
		return
	}
	e.idleSeconds++
	const sparksIdleTimeout = 60
	switch {
	case e.idleSeconds >= e.thinkSeconds:
		e.tasks, e.taskSeconds = 2, d.between(5, 30)
		e.idleSeconds, e.thinkSeconds = 0, d.between(30, 90)
	case e.idleSeconds == sparksIdleTimeout && d.cores(e.sparkJob) > 0:
		release := &replogv1.KillExecutors{Job: string(e.app)}
		d.v().Executors(e.app, func(executor *model.Executor) bool {
			if executor.State.Live() {
				release.Executors = append(release.Executors, int32(executor.ID))
			}
			return true
		})
		d.must(fromUser(e.user, &replogv1.Command{Kind: &replogv1.Command_KillExecutors{KillExecutors: release}}))
	}
}

// workingDay runs a whole day, in which all other work takes its cores from a backfill.
func workingDay(t *testing.T, seed uint64) *day {
	t.Helper()
	d := &day{team: newTeam(newCluster(t), 3072, 8, 8, 8)}
	d.quick, d.rnd = true, rand.New(rand.NewPCG(seed, 26))
	for range 3 {
		d.backfill = append(d.backfill, d.start(tasksOf("ann", 120)))
	}
	d.live(d.between(20, 40))
	d.stream = d.start(sparkJob{user: "etl", tasks: 8, taskSeconds: 3, conf: "spark.driver.supervise=true"})
	d.live(d.between(30, 70))
	for _, user := range []string{"ann", "bob"} {
		d.notebooks = append(d.notebooks, &editor{sparkJob: d.start(sparkJob{user: user, mode: notebook})})
		d.live(d.between(30, 70))
	}
	for range 4 {
		for range 2 {
			d.start(sparkJob{user: "etl", tasks: 2, taskSeconds: d.between(20, 90)})
		}
		d.live(240)
	}
	return d
}

// lostInADay returns how many tasks the backfill loses.
func lostInADay(t *testing.T, seed uint64) (lost int) {
	t.Helper()
	for _, job := range workingDay(t, seed).backfill {
		lost += job.lostTasks
	}
	return lost
}

// A day has some twenty starts on a full cluster. Nearly all of them find the reserve of memory, or a paused executor
// that ends in time. Of the first 300 days, six lose one or two tasks.
func TestHarm_WorkingDaysRarelyLoseATask(t *testing.T) {
	t.Parallel()
	days, badDays := testtier.Size(4, 60), 0
	for seed := range uint64(days) {
		if lostInADay(t, seed) > 0 {
			badDays++
		}
	}
	if badDays > days/30 {
		t.Errorf("got %d of %d days with lost tasks, want at most %d", badDays, days, days/30)
	}
}
