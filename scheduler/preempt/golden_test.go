package preempt_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

const costsPath = "testdata/sharing-costs.golden"

const costsHeader = `What sharing costs simulated Spark jobs. make golden writes this file from golden_test.go.

The model in team_test.go charges almost nothing for starting a JVM, and nothing for shared CPU time.
So compare these figures with each other, and not with a real cluster. Times are in seconds.

lost       tasks that were killed, in all jobs of the row
wait       from a job's submission to its first running executor: the mean, and the longest
run        from submission to the end: the mean of the jobs that have ended
executors  how many executors a job has had: the mean
pauses     how often an executor was paused, in all jobs of the row
idle       the core-seconds that paused executors spent without a task, in all jobs of the row
`

// costRow is a line of the golden file, which sums up some jobs.
type costRow struct {
	name string
	jobs []*sparkJob
}

// The other tests bound the harm of sharing. This one shows any change to it, so that a reviewer sees who gains and who
// pays. Its seeds and sizes are the same in every tier.
func TestHarm_CostsMatchTheGoldenFile(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	got := costsHeader
	for _, scenario := range []struct {
		title string
		run   func(*testing.T) []costRow
	}{
		{"Five working days of day_test.go", workingDays},
		{"Ten teams, each with six random jobs that all run to their end", randomTeams},
		{"A job of 200 brief tasks arrives beside tasks of nine minutes", briefBesideLongTasks},
		{"A job of one brief task arrives where executors of a named size fill the memory", startWithoutMemory},
		{"A job needs 10 GiB, 30 s before paused executors finish their tasks", startBesidePausedExecutors},
		{"An hour of a job that has four executors of one core to merge", smallExecutors},
		{"A job arrives where commands that do not end fill the cores", besideCommands},
	} {
		got += "\n" + scenario.title + "\n\n" + costTable(scenario.run(t))
	}
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(costsPath, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(costsPath)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the costs of sharing have changed. If that is intended, run make golden, and explain the change to %s "+
			"in your commit (-want +got):\n%s", costsPath, markChanges(string(want), got))
	}
}

// markChanges lists got with the lines of want that differ. cmp.Diff would cut the rows and their numbers into pieces.
func markChanges(want, got string) string {
	var text strings.Builder
	wantLines, gotLines := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(wantLines), len(gotLines)) {
		if i < len(wantLines) && !slices.Contains(gotLines, wantLines[i]) {
			fmt.Fprintln(&text, "-", wantLines[i])
		}
		switch {
		case i >= len(gotLines):
		case slices.Contains(wantLines, gotLines[i]):
			fmt.Fprintln(&text, " ", gotLines[i])
		default:
			fmt.Fprintln(&text, "+", gotLines[i])
		}
	}
	return text.String()
}

// costTable has columns of a fixed width, so that one changed figure changes one line.
func costTable(rows []costRow) string {
	const format = "%-22s %5v %5v %6v %8v %7v %10v %7v %7v\n"
	table := fmt.Sprintf(format, "", "jobs", "lost", "wait", "longest", "run", "executors", "pauses", "idle")
	for _, row := range rows {
		var lost, pauses int
		var idleMs int64
		var waits, runs, executors []float64
		for _, job := range row.jobs {
			lost += job.lostTasks
			pauses += job.pauses
			idleMs += job.pausedIdleMs
			executors = append(executors, float64(job.executors))
			if job.firstRan > 0 {
				waits = append(waits, float64(job.firstRan-job.submitted)/1000)
			}
			if job.ended > 0 {
				runs = append(runs, float64(job.ended-job.submitted)/1000)
			}
		}
		longest := "never"
		if len(waits) == len(row.jobs) {
			longest = fmt.Sprint(slices.Max(waits))
		}
		table += fmt.Sprintf(format, row.name, len(row.jobs), lost, mean(waits), longest, mean(runs), mean(executors), pauses, idleMs/1000)
	}
	return table
}

func mean(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	sum := 0.0
	for _, value := range values {
		sum += value
	}
	return fmt.Sprintf("%.1f", sum/float64(len(values)))
}

func rowOf(name string, job *sparkJob) costRow { return costRow{name, []*sparkJob{job}} }

func workingDays(t *testing.T) []costRow {
	t.Helper()
	var backfill, streams, notebooks, scheduled []*sparkJob
	for seed := range uint64(5) {
		d := workingDay(t, seed)
		for _, job := range d.started {
			switch {
			case slices.Contains(d.backfill, job):
				backfill = append(backfill, job)
			case job == d.stream:
				streams = append(streams, job)
			case job.mode == notebook:
				notebooks = append(notebooks, job)
			default:
				scheduled = append(scheduled, job)
			}
		}
	}
	return []costRow{{"backfill", backfill}, {"streams", streams}, {"notebooks", notebooks}, {"scheduled jobs", scheduled}}
}

func randomTeams(t *testing.T) (rows []costRow) {
	t.Helper()
	lengths := []int64{5, 60, 240, 900} // the longest tasks can outlast a pause
	byLength := make(map[int64][]*sparkJob)
	for seed := range uint64(10) {
		s := newCluster(t)
		s.quick, s.stepMs, s.rnd = true, 5000, rand.New(rand.NewPCG(seed, 26))
		tm := newTeam(s, 4096, slices.Repeat([]int{pickOf(s, 8, 16)}, 1+s.rnd.IntN(3))...)
		// The tasks and exits draw from s.rnd. With a source of their own, the jobs stay the same if a decision changes.
		arrivals := rand.New(rand.NewPCG(seed, 27))
		for range 6 {
			user, seconds := randomUsers[arrivals.IntN(len(randomUsers))], lengths[arrivals.IntN(len(lengths))]
			job := tm.start(sparkJob{user: user, tasks: 1 + arrivals.IntN(60), taskSeconds: seconds, uneven: true})
			byLength[seconds] = append(byLength[seconds], job)
			tm.run(5 + arrivals.Int64N(120))
		}
		for i := 0; len(tm.jobs) > 0 && i < 4*60; i++ {
			tm.run(60)
		}
		if len(tm.jobs) > 0 {
			t.Fatalf("team %d has not finished in four hours: %s on %s", seed, tm.state(), tm.layout())
		}
	}
	for _, seconds := range lengths {
		rows = append(rows, costRow{fmt.Sprintf("tasks of up to %d s", seconds), byLength[seconds]})
	}
	return rows
}

func briefBesideLongTasks(t *testing.T) []costRow {
	t.Helper()
	tm := smallTeam(t)
	long := tm.start(tasksOf("ann", 540))
	tm.run(30)
	brief := tm.start(sparkJob{user: "bob", tasks: 200, taskSeconds: 5})
	tm.finish(brief)
	return []costRow{rowOf("long tasks", long), rowOf("brief tasks", brief)}
}

func startWithoutMemory(t *testing.T) []costRow {
	t.Helper()
	tm := smallTeam(t)
	long := tm.start(sparkJob{
		user: "ann", mode: clientMode, tasks: endless, taskSeconds: 540, conf: "spark.executor.cores=4 spark.executor.memory=14g",
	})
	tm.run(30)
	brief := tm.start(shortJob("bob"))
	tm.finish(brief)
	return []costRow{rowOf("long tasks", long), rowOf("brief task", brief)}
}

func startBesidePausedExecutors(t *testing.T) []costRow {
	t.Helper()
	tm := smallTeam(t)
	long := tm.start(tasksOf("ann", 145))
	tm.run(30)
	growing := tm.start(tasksOf("cy", 540))
	tm.run(90)
	large := tm.start(sparkJob{user: "bob", mode: clientMode, tasks: 1, taskSeconds: 5, conf: "spark.executor.memory=9g"})
	tm.finish(large)
	return []costRow{rowOf("paused job", long), rowOf("growing job", growing), rowOf("new job", large)}
}

func besideCommands(t *testing.T) (rows []costRow) {
	t.Helper()
	for _, tasks := range []int{1, 200, 2000} {
		for _, retries := range []int{1, 0} {
			tm, spec := smallTeam(t), batchWith(1)
			tm.allowAtMostOnce()
			spec.LimitRetries(retries)
			for range 24 {
				tm.must(submitJob(spec))
			}
			tm.run(30)
			job := tm.start(sparkJob{user: "bob", tasks: tasks, taskSeconds: 5})
			tm.finish(job)
			rows = append(rows, rowOf(fmt.Sprintf("%d tasks, retries %d", tasks, retries), job))
		}
	}
	return rows
}

// keepDataMostly runs a job that keeps data for 80 s in every 90 s.
func (tm *team) keepDataMostly(job *sparkJob, seconds int64) {
	for range seconds / 90 {
		job.keeps = model.KeepsData
		tm.run(80)
		job.keeps = model.KeepsNothing
		tm.run(10)
	}
}

func smallExecutors(t *testing.T) []costRow {
	t.Helper()
	fragmented := func(job sparkJob) (*team, *sparkJob) {
		tm, started := startFragmented(t, job)
		tm.quick, tm.stepMs = true, 5000
		return tm, started
	}
	tm, brief := fragmented(sparkJob{taskSeconds: 20})
	tm.run(3600)
	tm, long := fragmented(sparkJob{taskSeconds: 1800})
	tm.run(3600)
	tm, withData := fragmented(sparkJob{taskSeconds: 240, keeps: model.KeepsData})
	tm.keepDataMostly(withData, 3600)
	return []costRow{rowOf("tasks of 20 s", brief), rowOf("tasks of 30 min", long), rowOf("data for 80 s in 90", withData)}
}
