package preempt_test

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// stalled is a cluster on which none of ben's waiting work can start. He avoids a fifth of the workers, which are
// idle, and his own service fills the others.
type stalled struct {
	*cluster
	idle   model.JobID
	visits int // of workers
}

func newStalled(tb testing.TB, workers int) *stalled {
	tb.Helper()
	b := &stalled{cluster: fairCluster(tb, workers, 1)}
	for i := range workers / 5 {
		b.must(excludeWorker(fmt.Sprint("w", i+1), "ben"))
	}
	service := serviceSpec(workers * 4 / 5)
	service.Profile.MemoryMiB = b.worker("w1").Offer.MemoryMiB // so that no Spark driver can overbook a worker
	b.must(fromUser("ben", submitJob(service)))
	b.pass()
	b.idle = b.must(submitJob(driverOf(false))).Job
	b.pass()
	return b
}

func (b *stalled) enqueue(jobs int, submit func(i int) *replogv1.Command) {
	for i := range jobs {
		b.must(fromUser("ben", submit(i)))
	}
	b.pass()
}

func (b *stalled) view() *fsm.Scheduling { return b.v().At(b.tick + 5000) }

func (b *stalled) visit(model.WorkerID) (blocked bool) {
	b.visits++
	return false
}

func (b *stalled) wave() {
	b.after(1000) // the interval between waves
	b.planner.Plan(b.view(), preempt.Options{WorkerBlocked: b.visit})
}

// withheldPass is a pass while a reservation has closed workers.
func (b *stalled) withheldPass() {
	withhold := func(_ model.JobID, barred map[model.WorkerID]bool) map[model.WorkerID]bool { return barred }
	b.index.Pass(b.view(), scheduler.Changes{}, scheduler.Options{WorkerBlocked: b.visit, Withhold: withhold})
}

func (b *stalled) yield() {
	without := func(gone []model.ExecutorRef) preempt.View { return b.view().Without(gone) }
	preempt.NewYield([]preempt.Idle{{Process: b.idle.Ref(1), Driver: b.idle}}, without, preempt.Options{}).Next()
}

func (b *stalled) why() {
	v := b.view()
	x := explain.New(v, explain.Options{})
	for _, id := range x.WaitingIDs() {
		j, _ := v.Job(id)
		x.Job(j)
	}
}

var backlogReaders = []struct {
	name string
	read func(*stalled)
}{{"wave", (*stalled).wave}, {"pass", (*stalled).withheldPass}, {"yield", (*stalled).yield}, {"why", (*stalled).why}}

var backlogKinds = map[string]func(i int) *replogv1.Command{
	"jobs":  func(int) *replogv1.Command { return submitJob(batchSpec(1, 1)) },
	"gangs": func(int) *replogv1.Command { return submitJob(gangOf(batchSpec(2, 2))) },
	"drivers": func(int) *replogv1.Command {
		d := driverOf(false)
		d.SparkSubmit, d.ExecutorProfile = true, model.Profile{Cores: 1, MemoryMiB: 512}
		return submitJob(d)
	},
	"missing label": func(int) *replogv1.Command {
		spec := batchSpec(1, 1)
		spec.Require = map[string]string{"zone": "z"}
		return submitJob(spec)
	},
}

// cost returns the bytes that read allocates and the workers that it visits.
func (b *stalled) cost(read func(*stalled)) (bytes, visits int) {
	read(b) // fills the caches that outlive a view
	var before, after runtime.MemStats
	b.visits = 0
	runtime.ReadMemStats(&before)
	read(b)
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc), b.visits
}

// costPerJob returns by reader what one more waiting job costs.
func costPerJob(t *testing.T, workers int, submit func(int) *replogv1.Command) (bytes, visits map[string]int) {
	t.Helper()
	const jobs = 20
	b, bytes, visits := newStalled(t, workers), map[string]int{}, map[string]int{}
	for _, sign := range []int{-1, 1} {
		b.enqueue(jobs, submit)
		for _, r := range backlogReaders {
			allocated, visited := b.cost(r.read)
			bytes[r.name] += sign * allocated / jobs
			visits[r.name] += sign * visited / jobs
		}
	}
	return bytes, visits
}

func TestBacklog_CostOfAJobIsIndependentOfWorkers(t *testing.T) {
	const slackBytes = 512
	for kind, submit := range backlogKinds {
		few, _ := costPerJob(t, 30, submit)
		many, visits := costPerJob(t, 200, submit)
		for reader := range many {
			if many[reader] > few[reader]+slackBytes || visits[reader] > 0 {
				t.Errorf("%s of %s: each takes %d bytes and %d visits with 200 workers, want %d as with 30, and none",
					reader, kind, many[reader], visits[reader], few[reader])
			}
		}
	}
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkBacklog has 9,000 waiting jobs of a user who avoids 200 of 1,000 workers.
func BenchmarkBacklog(b *testing.B) {
	distinct := func(cores int) func(int) *replogv1.Command {
		return func(i int) *replogv1.Command {
			spec := batchSpec(1, 1)
			spec.Profile = model.Profile{Cores: cores, MemoryMiB: int64(512 + i)}
			return submitJob(spec)
		}
	}
	for kind, submit := range map[string]func(int) *replogv1.Command{
		"jobs": backlogKinds["jobs"], "missing label": backlogKinds["missing label"],
		"distinct sizes": distinct(1), "distinct and too large": distinct(2),
	} {
		b.Run(kind, func(b *testing.B) {
			cluster := newStalled(b, 1000)
			cluster.enqueue(9000, submit)
			for _, r := range backlogReaders {
				b.Run(r.name, func(b *testing.B) {
					began := cpuTime(b)
					for b.Loop() {
						r.read(cluster)
					}
					b.ReportMetric(float64((cpuTime(b)-began).Milliseconds())/float64(b.N), "cpu-ms/op")
				})
			}
		})
	}
}
