package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// postDriver submits a driver to a cluster with an open Spark port.
func postDriver(t *testing.T, fields string) (model.JobSpec, http.Header) {
	t.Helper()
	k, s := &fakeActions{warning: "from the leader"}, newFake()
	s.snap.Cluster.Masters[0].SparkAddr = "m1:7077"
	w := request(handlerOf(s, func(c *Config) { c.Actions = k }), http.MethodPost, "/v1/jobs", body(`{"deploy_mode": "cluster", `+fields+"}"))
	if !strings.Contains(w.Body.String(), `"id": "driver-1"`) {
		t.Fatalf("got %d %s, want the driver's ID", w.Code, w.Body)
	}
	return k.driver, w.Header()
}

func TestSubmitDriver_AllFields(t *testing.T) {
	const fields = `"name": "n", "cores": 2, "memory": "2g", "resources": {"gpu": 1}, "env": {"A": "1"}, "files": {"a.py": "pass"},
		"queue": "q", "require": {"a": "b"}, "supervise": true, "max_runtime": "1m", "kill_grace": "30s", "disconnect": "singleton", `
	want := model.JobSpec{
		Kind: model.KindDriver, Profile: model.Profile{Cores: 2, MemoryMiB: 2048, Resources: map[string]int{"gpu": 1}},
		Name: "n", Named: true, User: "http",
		Queue: "q", Supervise: true,
		ProcessSpec: model.ProcessSpec{
			Command:      model.Command{Argv: []string{"python3", "a.py"}, Env: []string{"A=1"}},
			Files:        []model.File{{Name: "a.py", Mode: 0o644, Data: []byte("pass")}},
			Require:      map[string]string{"a": "b"},
			MaxRuntimeMs: 60_000, KillGraceMs: 30_000, Disconnect: model.DisconnectSingleton, ReadOnlyDir: true,
		},
	}
	got, _ := postDriver(t, fields+`"command": ["python3", "a.py"]`)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("command (-want +got):\n%s", diff)
	}

	got, header := postDriver(t, fields+`"spark": {"resource": "a.py", "args": ["x"], "conf": {"spark.driver.cores": "9", "spark.a": "{{A}}"}}`)
	want.SparkSubmit, want.Require[model.SparkLabelAny] = true, model.SparkLabelValue
	want.Profile.MemoryMiB, want.Profile.Overhead.BaseMiB = 2048+384, 384
	want.ExecutorProfile = model.Profile{Cores: 1, MemoryMiB: 1024 + 384, Overhead: model.Overhead{BaseMiB: 384}, Resources: map[string]int{}}
	want.ExecutorRequire = map[string]string{model.SparkLabelAny: model.SparkLabelValue}
	want.OwnSettings = &model.OwnSettings{}
	properties := cmpopts.IgnoreFields(model.JobSpec{}, "SparkProperties", "OwnSettings.Properties")
	if diff := cmp.Diff(want, got, properties, cmpopts.IgnoreFields(model.Command{}, "Argv")); diff != "" {
		t.Fatalf("Spark (-want +got):\n%s", diff)
	}
	wants(t, strings.Join(got.Command.Argv, " "), "./a.py x")
	wants(t, string(sparkconf.Encode(got.SparkProperties)), "spark://m1:7077", "{{A}}", "spark.executorEnv.A=1")
	wants(t, string(sparkconf.Encode(got.OwnSettings.Properties)), "spark.driver.cores=2", "spark.hearth.driver.require=")
	wants(t, header.Get("Hearth-Warning"), "spark.a", "from the leader")
}

func TestSubmitDriver_TranslatesYARNSettings(t *testing.T) {
	got, header := postDriver(t, `"spark": {"resource": "file:/job", "conf": {"spark.yarn.appMasterEnv.A": "1", "spark.yarn.tags": "b"}}`)
	wants(t, strings.Join(got.Command.Env, " "), "A=1")
	wants(t, header.Get("Hearth-Warning"), "spark.yarn.tags")
}

func TestSubmitDriver_Defaults(t *testing.T) {
	for fields, memory := range map[string]int64{
		`"command": ["/bin/job"]`: 1024,
		`"spark": {"resource": "file:/job", "conf": {"spark.driver.memory": "2g"}}`: 2048,
	} {
		if got, _ := postDriver(t, fields); got.Name != "job" || got.Profile.Cores != 1 || got.Profile.HeapMiB() != memory {
			t.Errorf("%s: got %+v, want job with 1 core and %d MiB", fields, got, memory)
		}
	}
}
