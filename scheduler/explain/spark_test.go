package explain

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
)

const refused = "cannot connect to driver at laptop:4000: connection refused (check spark.driver.host)"

func labelsOf(names ...string) map[string]string {
	out := make(map[string]string)
	for _, name := range names {
		out[model.SparkLabelPrefix+name] = model.SparkLabelValue
	}
	return out
}

// sparkState has two workers with Spark 3.5.10, and the Spark application "a" with an unlimited
// target.
func sparkState() (*state, *model.Job) {
	s := newState()
	for _, id := range []string{"w1", "w2"} {
		s.worker(id, 4, 8192, 0).Offer.Labels = labelsOf("any", "3.5", "3.5.10", "build/3.4-3.5")
	}
	a := s.app("a", model.TargetUnlimited, 2, 1024)
	a.Spec.Kind, a.Spec.Require = model.KindSpark, labelsOf("3.5", "build/3.4-3.5")
	return s, a
}

// failDial records an executor whose worker could not reach the driver.
func failDial(a *model.Job, worker model.WorkerID) {
	a.Finished = append(a.Finished, &model.Executor{
		ID: a.NextExecutor, Worker: worker, State: model.ExecutorFailed, Cause: model.CauseStart,
		ReasonCode: model.ReasonDriverUnreachable, Reason: "could not be started: " + refused,
	})
	a.NextExecutor++
}

const wantUnreachable = "DRIVER_UNREACHABLE 1 worker (w1) " + refused + "; the firewall must allow spark.driver.port"

// sparkCases modify sparkState. Reasons that waiting cannot resolve begin with "never".
var sparkCases = []struct {
	name    string
	change  func(s *state, a *model.Job)
	waiting bool
	want    []string
}{
	{"too large", func(_ *state, a *model.Job) {
		a.Profiles[0] = model.Profile{Cores: 8, MemoryMiB: 16384, Resources: map[string]int{"gpu": 1}}
	}, true, []string{
		"never NEVER_FITS the job needs 8 cores per executor; the largest worker with a matching Spark offers 4 cores: lower spark.executor.cores",
		"never NEVER_FITS the job needs 16 GiB per executor; the largest worker with a matching Spark offers 8 GiB: lower spark.executor.memory",
		"never NEVER_FITS the job needs 1 gpu per executor; no worker with a matching Spark offers any: " +
			"lower spark.executor.resource.gpu.amount, or start workers with --offer-resource",
	}},
	{"overhead too large", func(_ *state, a *model.Job) {
		a.Profiles[0] = model.Profile{MemoryMiB: 512}.WithOverhead(model.Overhead{BaseMiB: 4096, PySparkMiB: 4096})
	}, true, []string{
		"never NEVER_FITS the job needs 8.5 GiB (512m heap + 4g memoryOverhead + 4g pyspark.memory) per executor; " +
			"the largest worker with a matching Spark offers 8 GiB: lower spark.executor.memory or the overhead that is added to it",
	}},
	{"resource profile too large", func(_ *state, a *model.Job) {
		a.Profiles[1], a.Targets = model.Profile{Cores: 8, MemoryMiB: 1024}, map[int]int{1: 1}
	}, true, []string{"never NEVER_FITS the job needs 8 cores per executor; " +
		"the largest worker with a matching Spark offers 4 cores: lower the request in resource profile 1"}},
	{"other release", func(s *state, a *model.Job) {
		s.workers[1].Offer.Labels = labelsOf("any", "4.0", "4.0.5", "build/4.0")
		a.Spec.Require = labelsOf("4.2", "build/4.1-4.2")
	}, true, []string{"never NO_SPARK the job needs Spark 4.2 build 4.1-4.2, but workers have only 3.5.10, 4.0.5: add it to a worker with --spark-home DIR, " +
		"or submit with an installed release (spark.executorEnv.HEARTH_SPARK_VERSION must match it if set)"}},
	{"shuffle service was removed", func(_ *state, a *model.Job) { a.Spec.Require[model.SparkLabelShufflePort] = "7337" }, true, []string{
		"never NO_SPARK the job needs the shuffle service on port 7337, but no worker with Spark 3.5 build 3.4-3.5 offers it: " +
			"start workers with --spark-shuffle-service, or run `hearth spark properties` and submit again",
	}},
	{"several releases match", func(s *state, a *model.Job) {
		s.workers[1].Offer.Labels["spark/3.5.9"] = model.SparkLabelValue
		a.Spec.Require = labelsOf("3.5", "3.5.10", "build/3.4-3.5")
		s.run(a, "w1", 2, model.ExecutorRunning)
	}, false, []string{"SPARK_RELEASE the driver's exact Spark release is unknown (workers have 3.5.9, 3.5.10), " +
		"and executors run 3.5.10: set spark.executorEnv.HEARTH_SPARK_VERSION to the driver's release"}},
	{"chosen release was removed", func(_ *state, a *model.Job) { a.Spec.Require["spark/3.5.9"] = model.SparkLabelValue }, true, []string{
		"never NO_SPARK the job needs Spark 3.5.9, but workers have only 3.5.10: add it to a worker with --spark-home DIR, " +
			"or submit with an installed release (spark.executorEnv.HEARTH_SPARK_VERSION must match it if set)",
	}},
	{"no Spark", func(s *state, a *model.Job) {
		s.workers[0].Offer.Labels, s.workers[1].Offer.Labels, a.Spec.Require = nil, nil, labelsOf("any")
	}, true, []string{"never NO_SPARK the job needs Spark, but no worker has Spark: start workers with --spark-home DIR"}},
	{"other label missing", func(_ *state, a *model.Job) { a.Spec.Require["zone"] = "a" }, true, []string{
		"never NO_LABEL none of the 2 workers has the required labels: spark/3.5=true, spark/build/3.4-3.5=true, zone=a",
	}},
	{"unreachable in backoff", func(s *state, a *model.Job) {
		failDial(a, "w1")
		a.BackoffUntil, a.Failures = s.tick+1000, make([]model.Failure, 1)
	}, true, []string{wantUnreachable, "BACKOFF the job is backing off for 1s after 1 failure within 10m"}},
	{"unreachable with an attempt in flight", func(s *state, a *model.Job) {
		failDial(a, "w1")
		s.run(a, "w1", 2, model.ExecutorLaunching)
	}, true, []string{wantUnreachable, "STARTING 1 executor is starting on w1"}},
	{"reachable again", func(s *state, a *model.Job) {
		failDial(a, "w1")
		a.Finished = append(a.Finished, &model.Executor{ID: 1, Worker: "w1", State: model.ExecutorKilled, RunningTick: 1})
		s.run(a, "w1", 2, model.ExecutorLaunching)
	}, false, []string{"STARTING 1 executor is starting on w1"}},
	{"running on another worker", func(s *state, a *model.Job) {
		failDial(a, "w1")
		s.run(a, "w2", 2, model.ExecutorRunning)
	}, false, nil},
	{"has all of spark.cores.max", func(s *state, a *model.Job) {
		a.Spec.CoresMax = 2
		s.run(a, "w1", 2, model.ExecutorRunning)
	}, false, []string{"CORES_MAX 2 of 2 cores are allocated, limited by spark.cores.max"}},
}

func TestExplain_Spark(t *testing.T) {
	t.Parallel()
	for _, tc := range sparkCases {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s, a := sparkState()
			tc.change(s, a)
			v := explain(t, s, "a", Options{})
			var got []string
			for _, r := range v.Reasons {
				text := string(r.Code) + " " + r.Text
				if r.Never {
					text = "never " + text
				}
				got = append(got, text)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" || v.Waiting != tc.waiting {
				t.Errorf("waiting is %t, want %t; reasons (-want +got):\n%s", v.Waiting, tc.waiting, diff)
			}
		})
	}
}

func TestExplain_SparkDriverTooLarge(t *testing.T) {
	t.Parallel()
	s, _ := sparkState()
	s.driver("driver-1", 1, 16384).Spec.SparkSubmit = true
	want := "the job needs 16 GiB for its driver; the largest worker offers 8 GiB: lower spark.driver.memory"
	if got := explain(t, s, "driver-1", Options{}).Text; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExplain_DriverWhoseExecutorsNeverFit(t *testing.T) {
	t.Parallel()
	for _, worker := range []model.WorkerID{"", "w1"} {
		s := newState()
		s.worker("w1", 4, 8192, 0)
		s.sparkDriver("driver-1", worker)
		s.drivers[0].Spec.ExecutorProfile.MemoryMiB = 16384
		got := explain(t, s, "driver-1", Options{})
		want := "its application needs 16 GiB per executor; the largest worker offers 8 GiB: lower spark.executor.memory"
		if n := len(got.Reasons); got.Never || n == 0 || !got.Reasons[n-1].Never || got.Reasons[n-1].Text != want {
			t.Errorf("on worker %q: got %+v, want a driver that can start and the reason %q", worker, got, want)
		}
	}
}
