//go:build month && linux

package month

import (
	"context"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

const (
	day  = 24 * time.Hour
	days = 30
	// step is the resolution of the simulation. Whatever one event causes happens at the same instant.
	step = 5 * time.Minute
	// cleanUpInterval replaces the intervals of the real clean-ups, which are minutes or less.
	cleanUpInterval = 12 * time.Hour
	// sweepTime is long enough for one sweep of the archive and of the uploads.
	sweepTime = 15 * time.Second
	// statsTime is long enough for one sweep of the series of resource use.
	statsTime = 65 * time.Second
	// maxRounds ends a step that does not settle.
	maxRounds = 100
)

func TestMonth_LevelsOffAndKeepsPromises(t *testing.T) {
	dir := t.TempDir()
	leaktest.Bubble(t, func(t *testing.T) {
		s := newSimulation(t, dir)
		var midnights []census
		for n := 1; n <= days; n++ {
			s.runDay()
			s.promises.checkDaily(s.running())
			s.named.checkDaily()
			if n >= firstCensus {
				midnights = append(midnights, s.takeCensus())
			}
		}
		checkLevels(t, midnights)
	})
}

// simulation is the cluster and its users. Only the test's goroutine uses it.
type simulation struct {
	t        *testing.T
	dir      string
	master   *master
	workers  map[model.WorkerID]*worker
	named    *namedJobs
	team     *team
	jobs     []*job // unfinished ones
	promises *promises
	agenda   map[int64][]func() // by Unix time
	hosts    int                // counts the workers that have joined
}

func newSimulation(t *testing.T, dir string) *simulation {
	s := &simulation{t: t, dir: dir, workers: map[model.WorkerID]*worker{}, agenda: map[int64][]func(){}}
	s.master = newMaster(t, dir)
	s.promises = newPromises(t, s.master)
	t.Cleanup(func() {
		for _, w := range s.workers {
			w.close()
		}
	})
	s.named = newNamedJobs(s)
	s.team = newTeam(s)
	return s
}

// after schedules an event. The delay is rounded down to a step.
func (s *simulation) after(delay time.Duration, event func()) {
	at := time.Now().Add(delay).Truncate(step).Unix()
	s.agenda[at] = append(s.agenda[at], event)
}

// runDay runs from one midnight to the next.
func (s *simulation) runDay() {
	s.team.planDay()
	for range day / step {
		now := time.Now()
		for _, event := range s.agenda[now.Unix()] {
			event()
		}
		delete(s.agenda, now.Unix())
		s.named.runLoop()
		s.settle()
		next := now.Add(step)
		if next.Truncate(cleanUpInterval).Equal(next) {
			s.cleanUp()
		}
		time.Sleep(time.Until(next))
	}
}

// settle lets jobs, the leader and workers react to each other until the state stops changing.
func (s *simulation) settle() {
	for round := range maxRounds {
		before := s.master.View().Index()
		s.jobs = slices.DeleteFunc(s.jobs, (*job).advance)
		s.master.schedule(round == 0)
		for _, w := range s.sortedWorkers() {
			w.sync()
		}
		if s.master.View().Index() == before {
			return
		}
	}
	s.t.Fatalf("%s: the state still changes after %d rounds", time.Now(), maxRounds)
}

// cleanUp runs each periodic clean-up once. It takes less than a step.
func (s *simulation) cleanUp() {
	for _, w := range s.sortedWorkers() {
		w.cleanUp()
	}
	stop := s.master.startSweeps()
	time.Sleep(sweepTime)
	stop()
	s.promises.checkAfterCleanUp()
	s.recordUse()
}

// recordUse gives a series to each job that runs now, and removes those that have expired.
func (s *simulation) recordUse() {
	for _, w := range s.workers {
		var sample wire.WorkerStats
		for ref := range w.processes {
			sample.Processes = append(sample.Processes, wire.ProcessStats{Ref: ref, Used: model.Used{MilliCores: 500, MemoryMiB: 512}})
		}
		s.master.stats.Report(w.id, sample)
	}
	runFor(s.t, statsTime, s.master.stats.Run)
}

// runFor runs a loop for a span of virtual time.
func runFor(t *testing.T, span time.Duration, loop func(context.Context) error) {
	stop := start(t, loop)
	time.Sleep(span)
	stop()
}

func (s *simulation) sortedWorkers() (list []*worker) {
	for _, id := range slices.Sorted(maps.Keys(s.workers)) {
		list = append(list, s.workers[id])
	}
	return list
}

func (s *simulation) running() (list []*process) {
	for _, w := range s.workers {
		list = slices.AppendSeq(list, maps.Values(w.processes))
	}
	return list
}

// remove takes a worker's machine away, with its disk.
func (s *simulation) remove(w *worker) {
	w.close()
	delete(s.workers, w.id)
	must(s.t, os.RemoveAll(w.dir.Path()))
}

func (s *simulation) takeCensus() census {
	synctest.Wait()
	c := census{}
	s.master.count(c)
	for _, w := range s.sortedWorkers() {
		w.count(c)
	}
	return c
}

func must(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatalf("%s: %v", time.Now(), err)
	}
}
