package preempt_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// example is an example of the rules. Each worker has 16 GiB and two GPUs.
type example struct {
	workers, cores int
	settings       string // NAME=VALUE, separated by spaces
	timeline       []moment
}

// moment is a line of a timeline. Work is named after its user, with a digit if the user has several.
type moment struct {
	minute int
	events []event
	// want lists the unfinished work 40 s later, with its running cores, "waits" or "reserved".
	want string
}

type event func(*exampleRun)

type exampleRun struct {
	*cluster
	names []string // in submission order
	ids   map[string]model.JobID
}

func atMinute(minute int, want string, events ...event) moment { return moment{minute, events, want} }

func (r *exampleRun) add(name string, submit *replogv1.Command) {
	res := r.must(fromUser(strings.TrimRight(name, "0123456789"), submit))
	r.names = append(r.names, name)
	r.ids[name] = res.Job
}

func submits(name string, spec model.JobSpec) event {
	return func(r *exampleRun) { r.add(name, submitJob(spec)) }
}

// registers submits an application of a running driver.
func registers(name, driver string, spec model.JobSpec) event {
	return func(r *exampleRun) {
		spec.Driver, spec.Attempt = r.ids[driver], 1
		r.add(name, submitJob(spec))
	}
}

func succeeds(name string) event {
	return func(r *exampleRun) { r.runMs[r.ids[name]] = 1 }
}

func withCores(spec model.JobSpec, cores int) model.JobSpec {
	spec.Profile.Cores = cores
	return spec
}

func batchWith(cores int) model.JobSpec { return withCores(batchSpec(1, 1), cores) }

func driverWith(cores int) model.JobSpec {
	d := driverOf(false)
	d.Profile.Cores = cores
	return d
}

func sparkDriverWith(cores, executorCores int) model.JobSpec {
	d := driverWith(cores)
	d.SparkSubmit = true
	d.ExecutorProfile = model.Profile{Cores: executorCores, MemoryMiB: 512}
	return d
}

// state returns the text for moment.want.
func (r *exampleRun) state() string {
	running := make(map[model.JobID]int)
	r.v().AllExecutors(func(e *model.Executor) bool {
		if e.State == model.ExecutorRunning {
			running[e.Job] += e.Cores
		}
		return true
	})
	var parts []string
	for _, name := range r.names {
		id := r.ids[name]
		switch j, _ := r.v().Job(id); {
		case r.finished(id):
		case running[id] > 0:
			parts = append(parts, fmt.Sprint(name, ":", running[id]))
		case j.ReservedTick > 0:
			parts = append(parts, name+":reserved")
		default:
			parts = append(parts, name+":waits")
		}
	}
	return strings.Join(parts, " ")
}

func (ex example) run(t *testing.T) {
	t.Parallel()
	r := &exampleRun{cluster: fairCluster(t, ex.workers, ex.cores), ids: make(map[string]model.JobID)}
	for pair := range strings.FieldsSeq(ex.settings) {
		name, value, _ := strings.Cut(pair, "=")
		r.must(setting(name, value))
	}
	start := r.tick
	for _, m := range ex.timeline {
		r.tick = start + int64(m.minute)*60_000
		for _, happen := range m.events {
			happen(r)
		}
		r.seconds(40)
		if got := r.state(); got != m.want {
			t.Fatalf("in minute %d: got %q, want %q", m.minute, got, m.want)
		}
	}
}

// The names are the rules and the topics of docs/reference/scheduling.md.
func TestScheduling_DocumentedExamples(t *testing.T) {
	t.Parallel()
	for _, examples := range []map[string]example{
		shareExamples(), preemptionExamples(), reservationExamples(), grantExamples(), levelExamples(),
		driverReservationExamples(), headroomExamples(),
	} {
		for name, ex := range examples {
			t.Run(name, ex.run)
		}
	}
}

func shareExamples() map[string]example {
	eight := serviceSpec(8)
	bothGPUs := sized(batchSpec(1, 1), 512, 2)
	largeExecutors := func(count int, outcome string) example {
		return example{1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", sized(eight, 512, 0))),
			atMinute(1, outcome, submits("bob", sized(serviceSpec(count), 3<<10, 0))),
			atMinute(2, outcome),
		}}
	}
	return map[string]example{
		"rule 4/dominant resource": {1, 16, "", []moment{
			atMinute(0, "ann:10 bob:5",
				submits("ann", withCores(sized(serviceSpec(16), 1024, 0), 2)),
				submits("bob", sized(serviceSpec(16), 2048, 0))),
		}},
		"rule 4/weights": {1, 16, "queue.etl.weight=3", []moment{
			atMinute(0, "ann:6 bob:6 cy:4", submits("ann", inQueue(serviceSpec(16), "etl")),
				submits("bob", inQueue(serviceSpec(16), "etl")), submits("cy", serviceSpec(16))),
		}},
		"rule 4/unset cores": {1, 8, "", []moment{
			atMinute(0, "ann:4 bob:4",
				submits("ann", withCores(serviceSpec(1), 0)), submits("bob", withCores(serviceSpec(1), 0))),
		}},
		"rule 8/drivers": {1, 12, "", []moment{
			atMinute(0, "ann1:3 ann2:3 bob:6",
				submits("ann1", driverWith(3)), submits("ann2", driverWith(3)),
				submits("bob", serviceSpec(12))),
			atMinute(1, "ann1:3 ann2:3 bob:4 ann3:2", submits("ann3", withCores(serviceSpec(4), 2))),
		}},
		"rules 3 and 8/no rival": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", eight)),
			atMinute(1, "ann:7 bob:1", submits("bob", bothGPUs)),
		}},
		"rules 3 and 8/a rival": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", eight)),
			atMinute(1, "ann:7 bob:1 cy:reserved", submits("bob", bothGPUs), submits("cy", bothGPUs)),
			atMinute(2, "ann:7 cy:1", succeeds("bob")),
		}},
		"rules 3 and 8/enough memory":    largeExecutors(4, "ann:4 bob:4"),
		"rules 3 and 8/contested memory": largeExecutors(5, "ann:4 bob:4"),
		"rules 3 and 8/partly free memory": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", sized(eight, 1<<10, 0))),
			atMinute(1, "ann:8 bob:reserved", submits("bob", sized(batchSpec(1, 1), 12<<10, 0))),
		}},
	}
}

func preemptionExamples() map[string]example {
	const priorities = "queue.normal.priority=5 queue.urgent.priority=10"
	eight := serviceSpec(8)
	pair := inQueue(serviceSpec(2), "urgent")
	driver := driverWith(1)
	return map[string]example{
		"rules 6 and 7/small executors": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", eight)),
			atMinute(1, "ann:4 bob:4", submits("bob", eight)),
			atMinute(2, "ann:3 bob:3 cy:2", submits("cy", eight)),
		}},
		"rules 6 and 7/a large process": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", eight)),
			atMinute(1, "ann:8 bob:reserved", submits("bob", batchWith(5))),
		}},
		"rules 6 and 7/a higher priority": {1, 8, priorities, []moment{
			atMinute(0, "ann:8", submits("ann", eight)),
			atMinute(1, "ann:reserved bob:8", submits("bob", inQueue(eight, "urgent"))),
		}},
		"rules 6 and 7/drivers": {1, 4, priorities, []moment{
			atMinute(0, "ann1:1 ann2:1 ann3:1 ann4:1", submits("ann1", driver), submits("ann2", driver),
				submits("ann3", driver), submits("ann4", driver)),
			atMinute(1, "ann1:1 ann2:1 ann3:1 bob:1", submits("bob", inQueue(eight, "urgent"))),
		}},
		"rule 10/lowest priority": {1, 8, priorities, []moment{
			atMinute(0, "ann:3 bob:5",
				submits("ann", serviceSpec(3)), submits("bob", inQueue(serviceSpec(5), "normal"))),
			atMinute(1, "ann:1 bob:5 cy:2", submits("cy", pair)),
		}},
		"rule 10/drivers last": {1, 8, priorities, []moment{
			atMinute(0, "ann:3 bob:5",
				submits("ann", driverWith(3)), submits("bob", inQueue(serviceSpec(5), "normal"))),
			atMinute(1, "ann:3 bob:3 cy:2", submits("cy", pair)),
		}},
		"rule 10/a gang is spared": {1, 8, "", []moment{
			atMinute(0, "ann1:4", submits("ann1", serviceSpec(4))),
			atMinute(1, "ann1:4 ann2:4", submits("ann2", gangOf(serviceSpec(4)))),
			atMinute(2, "ann1:3 ann2:4 bob:1", submits("bob", batchWith(1))),
		}},
		"rule 10/queue at its limit": {4, 4, "queue.default.max_cores=4", []moment{
			atMinute(0, "ann:4", submits("ann", eight)),
			atMinute(1, "ann:2 bob:2", submits("bob", batchWith(2))),
		}},
		"What a victim loses/unset cores": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", withCores(serviceSpec(1), 0))),
			atMinute(1, "ann:6 bob:2", submits("bob", batchWith(2))),
		}},
	}
}

func reservationExamples() map[string]example {
	olderWork := func(cores int, outcome string) example {
		return example{1, 16, "", []moment{
			atMinute(0, "ann1:4 cy1:6 cy2:6",
				submits("ann1", gangOf(batchSpec(4, 4))), submits("cy1", batchWith(6)), submits("cy2", batchWith(6))),
			atMinute(1, "ann1:4 cy1:6 cy2:6 ann2:reserved", submits("ann2", batchWith(cores))),
			atMinute(2, "ann1:4 cy2:6 ann2:reserved bob:6", succeeds("cy1"), submits("bob", serviceSpec(6))),
			atMinute(3, outcome, succeeds("cy2")),
		}}
	}
	return map[string]example{
		"rule 12": {1, 8, "", []moment{
			atMinute(0, "ann:4", submits("ann", batchWith(4))),
			atMinute(1, "ann:4 bob:reserved", submits("bob", batchWith(8))),
			atMinute(2, "ann:4 bob:reserved cy:4", submits("cy", batchWith(4))),
			atMinute(10, "bob:8 cy:reserved", succeeds("ann")),
			atMinute(20, "cy:4", succeeds("bob")),
		}},
		"rule 12/own borrowers": {1, 8, "", []moment{
			atMinute(0, "ann:4 bob1:reserved", submits("ann", batchWith(4)), submits("bob1", batchWith(8))),
			atMinute(2, "ann:4 bob1:reserved bob2:4", submits("bob2", batchWith(4))),
			atMinute(10, "bob1:8 bob2:reserved", succeeds("ann")),
		}},
		"plenty/older work/8 cores": olderWork(8, "ann1:4 ann2:8 bob:4"),
		"plenty/older work/9 cores": olderWork(9, "ann1:4 ann2:9 bob:3"),
		"closed workers": {1, 8, "", []moment{
			atMinute(0, "ann:4 bob:reserved", submits("ann", batchWith(4)), submits("bob", batchWith(8))),
			atMinute(10, "ann:4 bob:reserved cy:1", submits("cy", driverWith(1))),
			atMinute(15, "bob:reserved cy:1", succeeds("ann")),
			atMinute(16, "bob:reserved cy:1 dee:reserved", submits("dee", driverWith(1))),
			atMinute(19, "bob:reserved cy:1 dee:reserved"),
			atMinute(20, "bob:reserved cy:1 dee:1"),
			atMinute(25, "bob:reserved dee:1", succeeds("cy")),
			atMinute(26, "bob:reserved dee:1 eve:reserved", submits("eve", driverWith(1))),
			atMinute(39, "bob:reserved dee:1 eve:reserved"),
			atMinute(40, "bob:reserved dee:1 eve:1"),
		}},
	}
}

func grantExamples() map[string]example {
	all := batchWith(8)
	return map[string]example{
		"rule 11": {1, 8, "", []moment{
			atMinute(0, "dee:8", submits("dee", all)),
			atMinute(1, "dee:8 cy:reserved", submits("cy", all)),
			atMinute(2, "dee:8 cy:reserved ann1:reserved ann2:waits", submits("ann1", all), submits("ann2", all)),
			atMinute(3, "dee:8 cy:reserved ann1:reserved ann2:waits bob:reserved", submits("bob", all)),
			atMinute(10, "cy:8 ann1:reserved ann2:waits bob:reserved", succeeds("dee")),
			atMinute(20, "ann1:8 ann2:reserved bob:reserved", succeeds("cy")),
			atMinute(30, "ann2:reserved bob:8", succeeds("ann1")),
		}},
		"rule 11/behind a limit": {1, 8, "user_cores=6", []moment{
			atMinute(0, "ann1:4 ann2:reserved", submits("ann1", batchWith(4)), submits("ann2", batchWith(4))),
			atMinute(1, "ann1:4 ann2:reserved cy:reserved", submits("cy", batchWith(6))),
		}},
		"rule 11/another kind of job": {1, 8, "", []moment{
			atMinute(0, "ann:1 bob1:reserved", submits("ann", serviceSpec(1)), submits("bob1", withCores(serviceSpec(1), 8))),
			atMinute(1, "ann:1 bob1:reserved bob2:reserved bob3:waits", submits("bob2", all), submits("bob3", all)),
		}},
		"rule 12/a driver behind its user's later service": {1, 8, "", []moment{
			atMinute(0, "bob:3 cy:3", submits("bob", batchWith(3)), submits("cy", batchWith(3))),
			atMinute(1, "bob:3 cy:3 ann1:reserved", submits("ann1", driverWith(4))),
			atMinute(2, "bob:3 cy:3 ann1:reserved ann2:2", submits("ann2", serviceSpec(5))),
			atMinute(3, "cy:3 ann1:reserved ann2:5", succeeds("bob")),
			atMinute(4, "cy:3 ann1:reserved ann2:5 dee:reserved", submits("dee", all)),
		}},
	}
}

// In the first three, the victim must fall below its entitlement, because processes and workers cannot be divided.
func levelExamples() map[string]example {
	large := func(count, cores int) model.JobSpec { return withCores(serviceSpec(count), cores) }
	return map[string]example{
		"rule 7/a driver takes a large executor": {1, 16, "", []moment{
			atMinute(0, "ann:16", submits("ann", large(4, 4))),
			atMinute(1, "ann:12 bob:1", submits("bob", driverWith(1))),
		}},
		"rule 7/a third user": {1, 16, "", []moment{
			atMinute(0, "ann:8 bob:8", submits("ann", large(4, 4)), submits("bob", large(4, 4))),
			atMinute(1, "ann:8 bob:4 cy:4", submits("cy", large(4, 4))),
		}},
		"rule 7/cores that nobody can use": {3, 32, "", []moment{
			atMinute(0, "ann:90", submits("ann", large(30, 5))),
			atMinute(1, "ann:85 bob:5", submits("bob", large(1, 5))),
		}},
		"rule 8/a queue with many users": {1, 16, "queue.class.weight=1", []moment{
			atMinute(0, "ann:16", submits("ann", large(4, 4))),
			atMinute(1, "ann:8 bob:4 cy:4 dee:reserved", submits("bob", inQueue(large(1, 4), "class")),
				submits("cy", inQueue(large(1, 4), "class")), submits("dee", inQueue(large(1, 4), "class"))),
		}},
		"rule 2/a small demand": {1, 8, "", []moment{
			atMinute(0, "ann:8", submits("ann", serviceSpec(8))),
			atMinute(1, "ann:3 bob:3 cy:2", submits("bob", serviceSpec(8)), submits("cy", serviceSpec(2))),
		}},
		"rule 2/weights by preemption": {1, 16, "queue.etl.weight=3", []moment{
			atMinute(0, "cy:16", submits("cy", serviceSpec(16))),
			atMinute(1, "cy:4 ann:10 bob:2", submits("ann", inQueue(serviceSpec(16), "etl")), submits("bob", inQueue(serviceSpec(2), "etl"))),
		}},
		"rule 9/a large job that is its user's last executor": {2, 8, "queue.x.weight=1", []moment{
			atMinute(0, "ann:8 bob:8", submits("ann", batchWith(8)), submits("bob", batchWith(8))),
			atMinute(1, "ann:8 bob:8 cy:reserved", submits("cy", inQueue(batchWith(1), "x"))),
		}},
		"rule 9/a large job beside a small one": {1, 8, "", []moment{
			atMinute(0, "ann1:1", submits("ann1", serviceSpec(1))),
			atMinute(1, "ann1:1 ann2:7", submits("ann2", batchWith(7))),
			atMinute(2, "ann1:reserved ann2:7 bob:1", submits("bob", batchWith(1))),
		}},
		"plenty/older work at the level": {1, 8, "", []moment{
			atMinute(0, "ann1:4 bob1:4", submits("ann1", batchWith(4)), submits("bob1", batchWith(4))),
			atMinute(1, "ann1:4 bob1:4 ann2:reserved", submits("ann2", batchWith(4))),
			atMinute(2, "ann1:4 ann2:reserved bob2:4", succeeds("bob1"), submits("bob2", serviceSpec(8))),
		}},
	}
}

func driverReservationExamples() map[string]example {
	protected := driverWith(1)
	protected.Queue = "safe"
	return map[string]example{
		"rule 11/application of a driver": {1, 8, "", []moment{
			atMinute(0, "ann1:1 bob:4", submits("ann1", driverWith(1)), submits("bob", batchWith(4))),
			atMinute(1, "ann1:1 bob:4 ann2:reserved", submits("ann2", batchWith(8))),
			atMinute(2, "ann1:1 bob:4 ann2:reserved ann3:reserved", registers("ann3", "ann1", batchWith(6))),
			atMinute(3, "ann1:1 bob:4 ann2:reserved ann3:reserved cy:3", submits("cy", batchWith(3))),
			atMinute(4, "ann1:1 ann2:reserved ann3:6 cy:reserved", succeeds("bob")),
		}},
		"rule 12/second driver": {1, 4, "", []moment{
			atMinute(0, "ann1:1 bob:2", submits("ann1", driverWith(1)), submits("bob", batchWith(2))),
			atMinute(1, "ann1:1 bob:2 ann2:reserved", submits("ann2", driverWith(3))),
			atMinute(2, "ann1:1 bob:2 ann2:reserved ann3:1", registers("ann3", "ann1", batchWith(1))),
			atMinute(3, "ann1:1 ann2:reserved ann3:1", succeeds("bob")),
		}},
		"closed workers/executors of a driver": {1, 8, "queue.safe.preemptible=false", []moment{
			atMinute(0, "ann:4 bob:reserved", submits("ann", batchWith(4)), submits("bob", batchWith(8))),
			atMinute(10, "ann:4 bob:reserved cy1:1", submits("cy1", protected)),
			atMinute(11, "bob:reserved cy1:1", succeeds("ann")),
			atMinute(12, "bob:reserved cy1:1 cy2:2", registers("cy2", "cy1", batchWith(2))),
		}},
		"closed workers/waiter with older work": {1, 8, "", []moment{
			atMinute(0, "bob1:1 ann:4", submits("bob1", batchWith(1)), submits("ann", batchWith(4))),
			atMinute(1, "bob1:1 ann:4 bob2:reserved", submits("bob2", batchWith(7))),
			atMinute(10, "bob1:1 ann:4 bob2:reserved cy:1", submits("cy", driverWith(1))),
			atMinute(11, "bob1:1 bob2:reserved cy:1", succeeds("ann")),
			atMinute(12, "bob1:1 bob2:reserved cy:1 dee:reserved", submits("dee", driverWith(1))),
		}},
	}
}

func headroomExamples() map[string]example {
	three := func(cores int, settings string, executorCores int, outcome string) example {
		d := sparkDriverWith(2, executorCores)
		return example{1, cores, "policy=fifo " + settings, []moment{
			atMinute(0, outcome, submits("ann1", d), submits("ann2", d), submits("ann3", d)),
		}}
	}
	return map[string]example{
		"Room for Spark executors/worker":     three(8, "", 4, "ann1:2 ann2:2 ann3:waits"),
		"Room for Spark executors/limit":      three(16, "user_cores=8", 4, "ann1:2 ann2:2 ann3:waits"),
		"Room for Spark executors/never fits": three(8, "", 16, "ann1:2 ann2:2 ann3:2"),
	}
}
