package gateway

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func registration(env map[string]string) message.RegisterApplication {
	return message.RegisterApplication{
		Name: "job", User: "ada", InitialExecutors: -1, Build: model.Spark40,
		Driver:  message.Address{Host: "driver", Port: 4500},
		Command: message.Command{MainClass: "Executor", Env: env},
	}
}

func TestSpecOf_AppliesSettings(t *testing.T) {
	m := registration(map[string]string{
		"TZ": "UTC", model.SparkDriverVar: "driver-1/1", "HEARTH_QUEUE": "nightly", "HEARTH_REQUIRE": "zone=a, disk=ssd",
		"HEARTH_PREFER": "rack=7", "HEARTH_MIN_EXECUTORS": "2", "HEARTH_MAX_RETRIES": "-1",
		"HEARTH_MEMORY_LIMIT": "3G", "HEARTH_SPARK_VERSION": "4.0.5", "HEARTH_KILL_GRACE": "30s", "HEARTH_SHUFFLE_PORT": "7337",
	})
	m.Command.JavaOpts = []string{"-Dspark.authenticate=true", "-Dspark.authenticate.secret=x", "-Dspark.ssl.keyStorePassword=x"}
	got, attempt, err := specOf(m)
	if err != nil || attempt != "driver-1/1" {
		t.Fatalf("got attempt %q and error %v", attempt, err)
	}
	want := model.JobSpec{
		Name: "job", User: "ada", Kind: model.KindSpark, Executors: model.TargetUnlimited, DriverAddr: "driver:4500",
		Profile: model.Profile{MemoryMiB: 1024 + 384, Overhead: model.Overhead{BaseMiB: 384}},
		Queue:   "nightly", MinExecutors: 2, Prefer: map[string]string{"rack": "7"},
		Spark: &model.SparkSpec{
			MainClass: "Executor", JavaOpts: []string{"-Dspark.authenticate=true"},
			MemoryLimitMiB: 3072, MaxRetries: -1, Identity: got.Spark.Identity,
		},
		ProcessSpec: model.ProcessSpec{
			Command:     model.Command{Env: []string{"TZ=UTC"}},
			KillGraceMs: 30_000,
			Require:     map[string]string{"zone": "a", "disk": "ssd", "spark/4.0.5": "true", "spark/shuffle-port": "7337"},
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("spec (-want +got):\n%s", diff)
	}
}

func TestSpecOf_RejectsBadSettings(t *testing.T) {
	for _, tc := range []struct{ name, value, want string }{
		{"HEARTH_NOTIFY", "oncall", "hearth spark submit"},
		{"HEARTH_QUEU", "nightly", "spark.executorEnv.HEARTH_QUEU: unknown setting"},
		{"HEARTH_STOCK_SPARK", "1", "must be true or false"},
		{"HEARTH_REQUIRE", "ssd", "want NAME=VALUE"},
		{"HEARTH_MIN_EXECUTORS", "two", "must be an integer"},
		{"HEARTH_KILL_GRACE", "30", "must be a duration"},
		{"HEARTH_MEMORY_LIMIT", "3x", "unknown unit"},
		{"HEARTH_MEMORY_LIMIT", "1g", "must exceed spark.executor.memory"},
		{"HEARTH_MAX_RETRIES", "1000", "executor retries"},
	} {
		if _, _, err := specOf(registration(map[string]string{tc.name: tc.value})); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s=%s: got error %v, want %q", tc.name, tc.value, err, tc.want)
		}
	}
}

func TestSpecOf_UnknownBuildNeedsVersion(t *testing.T) {
	m := registration(map[string]string{})
	m.Build = ""
	if _, _, err := specOf(m); err == nil || !strings.Contains(err.Error(), "HEARTH_SPARK_VERSION") {
		t.Errorf("got error %v, want one that names HEARTH_SPARK_VERSION", err)
	}
	m.Command.Env["HEARTH_SPARK_VERSION"] = "5.0"
	if _, _, err := specOf(m); err != nil {
		t.Errorf("with a version: %v", err)
	}
}

func TestSpecOf_AcceptsAnyName(t *testing.T) {
	for name, want := range map[string]string{
		"":                       "(unnamed)",
		"job.py?sig=s":           "job.py?sig=*********(redacted)",
		"SELECT *\n\tFROM t":     "SELECT *  FROM t",
		strings.Repeat("€", 100): strings.Repeat("€", 85),
	} {
		m := registration(nil)
		m.Name = name
		if spec, _, err := specOf(m); err != nil || spec.Name != want {
			t.Errorf("name %q: got %q and error %v, want %q", name, spec.Name, err, want)
		}
	}
}

func TestSpecOf_ProfilesInheritOverhead(t *testing.T) {
	t.Parallel()
	spec, _, err := specOf(message.RegisterApplication{
		Build: model.Spark40, Driver: message.Address{Host: "h", Port: 1},
		Command: message.Command{MainClass: "E", Env: map[string]string{model.SparkOverheadFactorVar: "0.5"}},
		Profile: message.Profile{MemoryMiB: 2000, NonHeapMiB: map[string]int{message.OffHeap: 10, message.PySparkMemory: 5}},
	})
	other := profileOf(message.Profile{NonHeapMiB: map[string]int{message.OffHeap: 0}}, spec.Profile)
	if err != nil || spec.Profile.MemoryMiB != 3015 || other.MemoryMiB != 3005 {
		t.Errorf("got %+v, %+v and error %v, want 3015 and 3005 MiB", spec.Profile, other, err)
	}
}

func TestSpecOf_MarksDividedGPUs(t *testing.T) {
	for _, tc := range []struct {
		executor, task int
		want           bool
	}{{2, 1, true}, {4, 2, true}, {2, 2, false}, {1, 1, false}, {2, 0, false}} {
		m := registration(nil)
		m.Profile.Resources, m.TaskGPUs = map[string]int{"gpu": tc.executor}, tc.task
		spec, _, err := specOf(m)
		if got := slices.Contains(spec.Command.Env, sparkconf.DividedGPUsEnv); err != nil || got != tc.want {
			t.Errorf("%d of %d GPUs: got %t and error %v, want %t", tc.task, tc.executor, got, err, tc.want)
		}
	}
}

func TestSpecOf_ExecutorsNeedTheDriversComet(t *testing.T) {
	for option, want := range map[string]string{"-Dspark.network.hearth.comet=1.0.0": "true", "-D" + comet.ReasonProperty + "=none": ""} {
		m := registration(nil)
		m.Command.JavaOpts = []string{option}
		if spec, _, err := specOf(m); err != nil || spec.Require["hearth/comet-1.0.0"] != want {
			t.Errorf("%s: got %v and %v, want the capability to be %q", option, spec.Require, err, want)
		}
	}
}
