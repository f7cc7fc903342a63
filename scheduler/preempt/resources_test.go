package preempt_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler/explain"
)

// sized returns spec with another profile. Each worker of these tests has 16 GiB and two GPUs.
func sized(spec model.JobSpec, memoryMiB int64, gpus int) model.JobSpec {
	spec.Profile = model.Profile{Cores: 1, MemoryMiB: memoryMiB}
	if gpus > 0 {
		spec.Profile.Resources = map[string]int{"gpu": gpus}
	}
	return spec
}

// occupied returns workers of four cores, which all belong to ann's service.
func occupied(t *testing.T, workers int) *cluster {
	t.Helper()
	s := fairCluster(t, workers, 4)
	s.must(submitJob(serviceSpec(4 * workers)))
	s.expect(2, "ann", 4*workers)
	return s
}

// whyPreempts reports whether `hearth why` announces a preemption for an application or driver.
func (s *cluster) whyPreempts(id model.JobID) bool {
	j, _ := s.v().Job(id)
	why := explain.New(s.v().At(s.tick), explain.Options{}).Job(j)
	return slices.ContainsFunc(why.Reasons, func(r api.WhyReason) bool { return r.Code == api.WhyPreempting })
}

func TestPreemption_IdleResourcesDoNotCount(t *testing.T) {
	t.Parallel()
	gpuDriver := driverOf(false)
	gpuDriver.Profile.Resources = map[string]int{"gpu": 2}
	small, bothGPUs, muchMemory := serviceSpec(1), sized(batchSpec(1, 1), 512, 2), sized(batchSpec(1, 1), 14<<10, 0)
	type work struct {
		user, queue string
		spec        model.JobSpec
	}
	for name, tc := range map[string]struct {
		workers int
		earlier []work
		claim   *replogv1.Command // of ben
		want    int               // cores that he gains
	}{
		"job":                    {1, nil, submitJob(bothGPUs), 1},
		"driver":                 {1, nil, submitJob(gpuDriver), 1},
		"gang":                   {2, nil, submitJob(gangOf(sized(batchSpec(2, 2), 512, 2))), 2},
		"Spark":                  {2, nil, submitJob(sized(sparkSpec(), 512, 1)), 4},
		"array":                  {2, nil, submitJob(sized(batchSpec(9, 9), 512, 2)), 2},
		"memory":                 {1, nil, submitJob(muchMemory), 1},
		"array with memory":      {2, nil, submitJob(sized(batchSpec(9, 9), 14<<10, 0)), 2},
		"second job":             {1, []work{{"ben", "", small}}, submitJob(bothGPUs), 1},
		"second job for memory":  {1, []work{{"ben", "", small}}, submitJob(sized(batchSpec(1, 1), 13<<10, 0)), 1},
		"memory above its level": {1, []work{{"ben", "", small}}, submitJob(muchMemory), 0},
		"second driver":          {1, []work{{"ben", "", small}}, submitJob(gpuDriver), 1},
		"queue":                  {1, []work{{"cy", "x", small}}, submitJob(inQueue(bothGPUs, "x")), 1},
		"rival in its queue": {
			2, []work{{"cy", "x", bothGPUs}}, submitJob(inQueue(bothGPUs, "x")), 1,
		},
		"rival that fits nowhere": {
			1, []work{{"ben", "", small}, {"cy", "", sized(serviceSpec(1), 512, 3)}}, submitJob(bothGPUs), 1,
		},
		"first job, and a rival that waits": {
			1, []work{{"cy", "", inZone(bothGPUs, "z")}}, submitJob(bothGPUs), 1,
		},
		"second job, and a rival without a worker": {
			1, []work{{"ben", "", small}, {"cy", "", inZone(bothGPUs, "z")}}, submitJob(bothGPUs), 1,
		},
		"memory that the service needs": {1, nil, submitJob(sized(serviceSpec(1), 15<<10, 0)), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := occupied(t, tc.workers)
			s.must(setting("queue.x.weight", "1"))
			for _, w := range tc.earlier {
				s.must(fromUser(w.user, submitJob(inQueue(w.spec, w.queue))))
			}
			s.seconds(30)
			victims, held := s.victims, s.v().At(s.tick).Allocated(model.UserScope("ben")).Cores
			id := s.must(fromUser("ben", tc.claim)).Job
			if got := s.whyPreempts(id); got != (tc.want > 0) {
				t.Errorf("why announces a preemption: %t", got)
			}
			s.expect(60, "ben", held+tc.want)
			if got := s.victims - victims; got != tc.want {
				t.Errorf("%d victims, want %d: nobody may take the cores back", got, tc.want)
			}
		})
	}
}

func inQueue(spec model.JobSpec, queue string) model.JobSpec {
	spec.Queue = queue
	return spec
}

func inZone(spec model.JobSpec, zone string) model.JobSpec {
	spec.Require = map[string]string{"zone": zone}
	return spec
}

func (s *cluster) seconds(n int) {
	for range n {
		s.step()
	}
}

func TestPreemption_TwoUsersTakeTurnsOnIdleGPUs(t *testing.T) {
	t.Parallel()
	s := occupied(t, 1)
	var jobs []model.JobID
	for _, user := range []string{"ben", "cy"} {
		id := s.must(fromUser(user, submitJob(sized(batchSpec(1, 1), 512, 2)))).Job
		jobs, s.runMs[id] = append(jobs, id), 20_000
	}
	s.seconds(90)
	for _, id := range jobs {
		if !s.finished(id) {
			t.Errorf("%s has not finished", id)
		}
	}
}

// The core of a finished index must go to the next one. If the service got it, each index would preempt.
func TestPreemption_PlacementIgnoresWhatAClaimIgnores(t *testing.T) {
	t.Parallel()
	s := occupied(t, 3)
	array := s.must(fromUser("ben", submitJob(sized(batchSpec(6, 60), 512, 1)))).Job
	s.runMs[array] = 20_000
	s.seconds(150)
	if done := s.job(array).Completed; done < 30 || s.victims != 6 {
		t.Errorf("%d indexes have finished with %d victims, want at least 30 with 6", done, s.victims)
	}
}

// The cluster has enough memory for both users, but no worker has, or their queue's limit does not allow it.
func TestPreemption_MemoryThatRunsOutStillCounts(t *testing.T) {
	t.Parallel()
	for limit, memoryMiB := range map[string]int64{"0": 10 << 10, "6g": 2 << 10} {
		s := fairCluster(t, 3, 16)
		s.must(setting("queue.default.max_memory", limit))
		s.must(submitJob(sized(serviceSpec(3), memoryMiB, 0)))
		s.expect(2, "ann", 3)
		wide := serviceSpec(1)
		wide.Profile = model.Profile{Cores: 3, MemoryMiB: memoryMiB}
		s.must(fromUser("ben", submitJob(wide)))
		s.expect(30, "ben", 3)
	}
}

// Ann may lose two cores. If her newest executors were tried first, they would use that up and free no GPU.
func TestPreemption_TakesVictimsWithTheWantedGPUsFirst(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 4)
	s.must(fromUser("ann", submitJob(sized(serviceSpec(2), 512, 1))))
	s.expect(2, "ann", 2)
	s.must(fromUser("ann", submitJob(serviceSpec(2))))
	s.expect(2, "ann", 4)
	for i := range 3 { // too small for ben, but with their GPUs his share is that of his cores
		s.must(regWorker(fmt.Sprint("w", i+2), 1, 1))
	}
	job := sized(batchSpec(1, 1), 512, 2)
	job.Profile.Cores = 2
	s.must(fromUser("ben", submitJob(job)))
	s.expect(120, "ben", 2)
}
