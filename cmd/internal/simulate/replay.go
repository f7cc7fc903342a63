package simulate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// never is the tick of an event that is not scheduled.
const never = math.MaxInt64

// Options describes the cluster on which a trace is replayed.
type Options struct {
	// Workers must not be empty. SWF jobs are split into processes that fit the first group.
	Workers []WorkerGroup
	// Settings has the names and values of `hearth settings set`.
	Settings map[string]string
	// Load, if positive, scales the submit times so that the jobs ask for this fraction of all cores.
	Load float64
}

// job is the progress of a record.
type job struct {
	record
	id       model.JobID
	speed    int64 // summed over the processes that share the work; see fullSpeed
	workedMs int64 // summed over the processes, up to the tick in updated
	partOfMs int64 // the work beyond workedMs, in ms/fullSpeed
	updated  int64
	endMs    int64 // 0 until it has finished
}

// event is something that happens at a tick.
type event struct {
	tick int64
	do   func() error
}

// replay plays the users, the workers and the leader's timers.
type replay struct {
	*world
	jobs    map[model.JobID]*job
	running map[model.ExecutorRef]bool
	events  []event // the next one is last
	wakeAt  int64   // when the scheduler or the planner must run even without an event
	scanAt  int64   // when the scheduler must read all records
	out     Report

	// slowedBy has, for each overbooked worker, how much of fullSpeed its executors lack.
	slowedBy map[model.WorkerID]map[model.ExecutorRef]int64
}

// Replay runs the trace in virtual time until no job can make progress. It is deterministic.
func (t *Trace) Replay(ctx context.Context, opt Options) (*Report, error) {
	settings, err := t.settings(opt.Settings)
	if err != nil {
		return nil, err
	}
	w, err := newWorld(settings)
	if err != nil {
		return nil, err
	}
	w.step = 0
	r := &replay{world: w, jobs: make(map[model.JobID]*job), running: make(map[model.ExecutorRef]bool), wakeAt: never}
	r.slowedBy = make(map[model.WorkerID]map[model.ExecutorRef]int64)
	if err := r.addWorkers(opt.Workers); err != nil {
		return nil, err
	}
	jobs := r.admit(t, opt.Workers)
	if err := r.scale(jobs, opt.Load); err != nil {
		return nil, err
	}
	for _, j := range slices.Backward(jobs) {
		r.events = append(r.events, event{j.submitMs, func() error {
			r.submit(j, t.swf)
			return nil
		}})
	}
	for len(r.events) > 0 || r.wakeAt != never {
		if err := cmp.Or(ctx.Err(), r.advance()); err != nil {
			return nil, fmt.Errorf("after %s: %w", model.FormatMs(r.tick), err)
		}
	}
	r.summarize(jobs)
	return &r.out, nil
}

// settings applies values to the defaults, plus the queues that a history mentions.
func (t *Trace) settings(values map[string]string) (model.Settings, error) {
	s := model.DefaultSettings()
	for _, rec := range t.records {
		if !t.swf && !s.HasQueue(rec.queue) {
			if err := s.Set(model.QueueSetting(rec.queue, model.OptionExists), "true"); err != nil {
				return s, fmt.Errorf("%s: %w", rec.name, err)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := s.SetTyped(name, values[name]); err != nil {
			return s, err
		}
	}
	return s, s.Validate()
}

// admit returns the jobs that fit on the idle cluster, in submission order.
func (r *replay) admit(t *Trace, workers []WorkerGroup) (jobs []*job) {
	r.out.Omitted = slices.Clone(t.skipped)
	settings := r.state.View().Settings()
	for _, rec := range t.records {
		together := 1
		if t.swf {
			together = divideUp(rec.cores, workers[0].Cores)
			rec.processes = together
			rec.cores = divideUp(rec.cores, together)
			rec.memoryMiB = divideUp(rec.memoryMiB, int64(together))
		}
		if !settings.HasQueue(rec.queue) {
			rec.queue = model.QueueDefault
		}
		if places(workers, rec) < together {
			r.out.Omitted.add("too large for the workers",
				fmt.Sprintf("%s: needs %d x %d cores and %d MiB", rec.name, together, rec.cores, rec.memoryMiB))
			continue
		}
		jobs = append(jobs, &job{record: rec})
	}
	slices.SortStableFunc(jobs, func(a, b *job) int { return cmp.Compare(a.submitMs, b.submitMs) })
	return jobs
}

func divideUp[T int | int64](a, b T) T { return (a + b - 1) / b }

// scale converts the submit times to ticks, and stretches them to the load if that is positive.
func (r *replay) scale(jobs []*job, load float64) error {
	if len(jobs) == 0 {
		return nil
	}
	first, factor := jobs[0].submitMs, 1.0
	if span := jobs[len(jobs)-1].submitMs - first; span > 0 {
		for _, j := range jobs {
			r.out.OfferedLoad += j.coreMs() / float64(span) / float64(r.out.Cores)
		}
	}
	if load > 0 {
		if r.out.OfferedLoad == 0 {
			return fmt.Errorf("%w: all jobs have the same submit time, so the load cannot change; omit --load",
				model.ErrInvalid)
		}
		factor = r.out.OfferedLoad / load
		r.out.OfferedLoad = load
	}
	for _, j := range jobs {
		j.submitMs = 1 + int64(math.Round(float64(j.submitMs-first)*factor)) // tick 0 means unset in the FSM
	}
	return nil
}

// at schedules do after the other events of its tick.
func (r *replay) at(tick int64, do func() error) {
	i := sort.Search(len(r.events), func(i int) bool { return r.events[i].tick <= tick })
	r.events = slices.Insert(r.events, i, event{tick, do})
}

func (r *replay) nextEvent() int64 {
	if len(r.events) == 0 {
		return never
	}
	return r.events[len(r.events)-1].tick
}

// advance moves the clock to the next event, runs all events of that tick, and schedules.
func (r *replay) advance() error {
	r.tick = min(r.wakeAt, r.nextEvent())
	for r.nextEvent() == r.tick {
		e := r.events[len(r.events)-1]
		r.events = r.events[:len(r.events)-1]
		if err := e.do(); err != nil {
			return err
		}
	}
	if err := r.expire(r.state.View().Due(r.tick)...); err != nil {
		return err
	}
	return r.schedule()
}

// expire enforces the deadlines of applications, as the leader does.
func (r *replay) expire(apps ...model.JobID) error {
	for _, id := range apps {
		expire := &replogv1.ExpireJobs{Jobs: []string{string(id)}}
		if _, err := r.commit(&replogv1.Command{Kind: &replogv1.Command_ExpireJobs{ExpireJobs: expire}}); err != nil {
			return err
		}
	}
	return r.reconcile()
}

// schedule runs one pass and one wave of claims. As on the leader, any change causes another round.
func (r *replay) schedule() error {
	entry := r.entry
	r.changes.All = r.scanAt <= r.tick
	if _, _, err := r.pass(); err != nil {
		return err
	}
	if err := r.reconcile(); err != nil {
		return err
	}
	wave, planAt := r.plan()
	if err := r.claim(wave); err != nil {
		return err
	}
	r.scanAt = cmp.Or(r.state.View().At(r.tick).NextWake(), never)
	r.wakeAt = min(r.scanAt, cmp.Or(planAt, never))
	if r.entry != entry {
		r.wakeAt = r.tick
	}
	return r.reconcile()
}
