//go:build linux

package launcher

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestLauncher_EnvironmentAndFiles(t *testing.T) {
	w := testWorkDir(t)
	l := &Launcher{
		Worker: "worker-20261130061500-00000000", Dir: w, Executor: []string{"hearth", "executor"},
		Environ: []string{"PATH=/bin", "HEARTH_MASTERS=x", "HEARTH_CONFIG_TLS_KEY_FILE=y", "LANG=C", "TMPDIR=/tmp"},
		LogURL:  "http://h:1", Bind: "0.0.0.0", Advertise: "h",
	}
	o := &wire.LaunchRequest{
		Ref: ref(3), Cores: 2, MemoryMiB: 512, Secret: "s3cret", MasterAddr: []string{"m1:1", "m2:2"},
		Resources: model.Resources{"gpu": {"0", "1"}, "fpga.x": {"a"}},
		Spec: wire.LaunchSpec{
			Kind: model.KindTasks, DriverAddr: "d:9", MergedInto: "driver-1",
			ProcessSpec: model.ProcessSpec{
				Command: model.Command{Env: []string{"LANG=POSIX", "HEARTH_WORKER_ID=forged", "EMPTY="}},
				Files:   []model.File{{Name: "bin/run.sh", Mode: 0o750, Data: []byte("#!")}, {Name: "conf", Mode: 0o400}},
			},
		},
	}
	got, err := l.Prepare(o, nil, []string{"other:1"})
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(w.Path(), string(app1), "3")
	want := []string{
		"CUDA_DEVICE_ORDER=PCI_BUS_ID", "CUDA_VISIBLE_DEVICES=0,1", "EMPTY=", "GPU_DEVICE_ORDINAL=0,1",
		"HEARTH_APP_ID=" + string(app1), "HEARTH_CORES=2", "HEARTH_DRIVER_ADDR=d:9", "HEARTH_EXECUTOR_ID=3",
		"HEARTH_JOB_ID=driver-1",
		"HEARTH_LOCAL_DIRS=" + filepath.Join(w.Path(), string(app1), "scratch"),
		"HEARTH_LOG_URL_STDERR=http://h:1/logs/" + string(app1) + "/3/stderr",
		"HEARTH_LOG_URL_STDOUT=http://h:1/logs/" + string(app1) + "/3/stdout",
		"HEARTH_MASTERS=m1:1,m2:2", "HEARTH_MEMORY_MIB=512", "HEARTH_RESOURCES_FILE=" + filepath.Join(dir, resourcesFile),
		"HEARTH_RESOURCE_FPGA_X=a", "HEARTH_RESOURCE_GPU=0,1",
		"HEARTH_SECRET_FILE=" + filepath.Join(dir, secretFile), "HEARTH_WORKER_ID=worker-20261130061500-00000000",
		"HIP_VISIBLE_DEVICES=0,1", "LANG=POSIX", "OMP_NUM_THREADS=2", "PATH=/bin", "PYTHONUNBUFFERED=1",
		"TMPDIR=" + w.TempPath(ref(3).String(), nil),
	}
	if diff := cmp.Diff(want, got.Env); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
	if got.Dir != dir || !slices.Equal(got.Argv, l.Executor) || got.Key != ref(3).String() || got.MemoryMiB != 512 ||
		got.MemoryLimitMiB != 0 || got.Cores != 2 ||
		!got.SurvivesOOM || got.ManagesChildren {
		t.Errorf("request %+v", got)
	}
	for path, mode := range map[string]os.FileMode{
		"": 0o700, secretFile: 0o600, resourcesFile: 0o600, "bin/run.sh": 0o750, "conf": 0o400, "../scratch": 0o700, "..": 0o700,
	} {
		info, err := os.Stat(filepath.Join(dir, path))
		if err != nil || info.Mode().Perm() != mode {
			t.Errorf("%q: %v, %v; want mode %o", path, info, err, mode)
		}
	}
	if _, err := l.Prepare(o, nil, nil); err == nil {
		t.Error("the same executor was prepared twice")
	}
}

func TestLauncher_JobVariables(t *testing.T) {
	o := &wire.LaunchRequest{Index: 1, Spec: wire.LaunchSpec{
		Kind: model.KindBatch, Completions: 2, Gang: &wire.Gang{Attempt: 3, Hosts: []string{"a", "b"}, Port: 9},
	}}
	want := map[string]string{
		"HEARTH_GANG_RANK": "1", "HEARTH_GANG_SIZE": "2", "HEARTH_GANG_HOSTS": "a,b", "HEARTH_GANG_ADDR": "a",
		"HEARTH_GANG_PORT": "9", "HEARTH_GANG_ATTEMPT": "3", "HEARTH_JOB_INDEX": "1", "HEARTH_JOB_COUNT": "2",
	}
	got := map[string]string{}
	setJobVariables(got, o)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestLauncher_AllocationVariables(t *testing.T) {
	for _, tc := range []struct {
		name      string
		gpus      bool
		kind      model.Kind
		env, want []string
	}{
		{"no GPU allocated", true, model.KindService, nil, []string{
			"CUDA_DEVICE_ORDER=PCI_BUS_ID", "CUDA_VISIBLE_DEVICES=", "GPU_DEVICE_ORDINAL=", "HIP_VISIBLE_DEVICES=", "OMP_NUM_THREADS=2", "PYTHONUNBUFFERED=1",
			"ROCR_VISIBLE_DEVICES=",
		}},
		{"no GPU offered", false, model.KindService, nil, []string{"CUDA_VISIBLE_DEVICES=7", "OMP_NUM_THREADS=2", "PYTHONUNBUFFERED=1"}},
		{
			"set by the user", true, model.KindService,
			[]string{"CUDA_VISIBLE_DEVICES=3", "OMP_NUM_THREADS=9", "PYTHONUNBUFFERED="},
			[]string{
				"CUDA_DEVICE_ORDER=PCI_BUS_ID", "CUDA_VISIBLE_DEVICES=3", "GPU_DEVICE_ORDINAL=", "HIP_VISIBLE_DEVICES=", "OMP_NUM_THREADS=9", "PYTHONUNBUFFERED=",
				"ROCR_VISIBLE_DEVICES=",
			},
		},
		{"Spark", true, model.KindSpark, []string{"CUDA_VISIBLE_DEVICES=3", "CUDA_DEVICE_ORDER=FASTEST_FIRST"}, []string{
			"CUDA_DEVICE_ORDER=PCI_BUS_ID", "CUDA_VISIBLE_DEVICES=", "GPU_DEVICE_ORDINAL=", "HIP_VISIBLE_DEVICES=", "ROCR_VISIBLE_DEVICES=",
		}},
	} {
		l := &Launcher{Dir: testWorkDir(t), GPUs: tc.gpus}
		o := &wire.LaunchRequest{Ref: ref(0), Cores: 2, Spec: wire.LaunchSpec{Kind: tc.kind}}
		got := l.environment(o, command{inherited: []string{"CUDA_VISIBLE_DEVICES=7"}, env: tc.env}, "", "", nil)
		if got = slices.DeleteFunc(got, func(kv string) bool { return strings.HasPrefix(kv, envPrefix) }); !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestLauncher_SparkGPUsAreOrdinals(t *testing.T) {
	for _, kind := range []model.Kind{model.KindSpark, model.KindDriver} {
		l, dir := &Launcher{Dir: testWorkDir(t)}, t.TempDir()
		o := &wire.LaunchRequest{
			Ref: ref(0), Resources: model.Resources{"gpu": {"4", "GPU-a1"}, "fpga": {"7"}},
			Spec: wire.LaunchSpec{Kind: kind, Spark: &model.SparkSpec{}},
		}
		if err := writeResources(dir, o); err != nil {
			t.Fatal(err)
		}
		file, err := os.ReadFile(filepath.Join(dir, resourcesFile))
		got := string(file) + strings.Join(l.environment(o, command{}, dir, "", nil), " ")
		for _, want := range []string{`["0","1"]`, `["7"]`, "CUDA_VISIBLE_DEVICES=4,GPU-a1 "} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %s (%v), want %s", kind, got, err, want)
			}
		}
	}
}

func TestLauncher_DriverResources(t *testing.T) {
	w := testWorkDir(t)
	l := &Launcher{Worker: "worker-20261130061500-00000000", Dir: w, Bind: "0.0.0.0", Advertise: "w1.example"}
	id := model.JobID("driver-20261130061500-0001")
	spec := wire.LaunchSpec{
		Kind:        model.KindDriver,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"run"}}},
	}
	got, err := l.Prepare(&wire.LaunchRequest{Ref: id.Ref(2), Cores: 1, MemoryMiB: 64, Resources: model.Resources{"gpu": {"1"}}, Spec: spec}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(w.Path(), string(id), "2", resourcesFile)
	for _, want := range []string{
		EnvResourcesFile + "=" + path, "HEARTH_RESOURCE_GPU=1",
		supervisor.EnvDriverID + "=" + string(id), supervisor.EnvDriverAttempt + "=2",
		"HEARTH_DRIVER_BIND=0.0.0.0", "HEARTH_DRIVER_ADVERTISE=w1.example",
	} {
		if !slices.Contains(got.Env, want) {
			t.Errorf("the environment lacks %s: %v", want, got.Env)
		}
	}
	text, err := os.ReadFile(path)
	if want := `[{"id":{"componentName":"spark.driver","resourceName":"gpu"},"addresses":["1"]}]` + "\n"; err != nil || string(text) != want {
		t.Errorf("%s, error %v; want %s", text, err, want)
	}
}

func TestLauncher_RejectsInvalidRequests(t *testing.T) {
	w := testWorkDir(t)
	l := &Launcher{Dir: w}
	foreign := model.JobID("app-20261130061500-0002")
	if err := os.MkdirAll(filepath.Join(w.Path(), string(foreign), "precious"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, o := range map[string]*wire.LaunchRequest{
		"path traversal in the ID":        {Ref: model.ExecutorRef{Job: "../etc"}},
		"a negative executor":             {Ref: ref(-1)},
		"no command":                      {Ref: ref(1)},
		"a file outside the directory":    {Ref: ref(2), Spec: wire.LaunchSpec{ProcessSpec: model.ProcessSpec{Files: []model.File{{Name: "../x"}}}}},
		"a file named like the output":    {Ref: ref(3), Spec: wire.LaunchSpec{ProcessSpec: model.ProcessSpec{Files: []model.File{{Name: "stdout"}}}}},
		"a file in place of the secret":   {Ref: ref(4), Secret: "s", Spec: wire.LaunchSpec{ProcessSpec: model.ProcessSpec{Files: []model.File{{Name: secretFile}}}}},
		"a foreign directory":             {Ref: model.ExecutorRef{Job: foreign}},
		"an application id with a suffix": {Ref: model.ExecutorRef{Job: app1 + "/.."}},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "no command" {
				o.Spec.Command.Argv = []string{"true"}
			}
			o.Spec.Kind = model.KindService
			if _, err := l.Prepare(o, nil, nil); err == nil {
				t.Error("Prepare succeeded, want an error")
			}
		})
	}
}

func TestHeader_RedactsSecrets(t *testing.T) {
	argv := []string{
		"run", "--password=p1", "--token", "p2", "-api-key", "p3", "DB_PASSWORD=p4", "--name", "shown",
		"echo secret text", "--plain=shown2", "--access.key=p5", "sh", "-c", "token=x y",
	}
	got := header(argv)
	for _, secret := range []string{"p1", "p2", "p3", "p4", "p5"} {
		if strings.Contains(got, `"`+secret) || strings.Contains(got, "="+secret) {
			t.Errorf("%s is in %s", secret, got)
		}
	}
	for _, plain := range []string{"shown", "shown2", "echo secret text", "DB_PASSWORD="} {
		if !strings.Contains(got, plain) {
			t.Errorf("%s is not in %s", plain, got)
		}
	}
	if !strings.HasSuffix(got, "\n"+strings.Repeat("=", 40)+"\n") {
		t.Errorf("no separator at the end of %q", got)
	}
	if n := len(header([]string{strings.Repeat("x", 1<<20)})); n > maxHeaderArgBytes+100 {
		t.Errorf("header of %d bytes", n)
	}
}

func TestLauncher_DriverEnvironment(t *testing.T) {
	w := testWorkDir(t)
	l := &Launcher{Worker: "worker-20261130061500-00000000", Dir: w, Environ: []string{"HEARTH_DRIVER_ID=forged"}}
	id := model.JobID("driver-20261130061500-0007")
	spec := wire.LaunchSpec{
		Kind:        model.KindDriver,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"./driver"}}, ScheduledTime: "2027-01-01T02:00:00Z"},
	}
	req, err := l.Prepare(&wire.LaunchRequest{
		Ref: id.Ref(2), Spec: spec, Cores: 1, MemoryMiB: 64, MasterAddr: []string{"m1:1", "m2:2", "m3:3"},
	}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"HEARTH_JOB_ID=" + string(id),
		"HEARTH_DRIVER_ID=" + string(id), "HEARTH_DRIVER_ATTEMPT=2", "HEARTH_MASTERS=m1:1,m2:2,m3:3", "HEARTH_SCHEDULED_TIME=2027-01-01T02:00:00Z",
	} {
		if !slices.Contains(req.Env, want) {
			t.Errorf("environment lacks %s: %v", want, req.Env)
		}
	}
	for _, kv := range req.Env {
		if strings.HasPrefix(kv, "HEARTH_APP_ID=") || strings.HasPrefix(kv, "HEARTH_EXECUTOR_ID=") {
			t.Errorf("unexpected variable %s", kv)
		}
	}
	if want := filepath.Join(w.Path(), string(id), "2"); req.Dir != want || req.Key != string(id)+"/2" {
		t.Errorf("dir %s, key %s; want dir %s", req.Dir, req.Key, want)
	}
}

func TestWriteResources_SparkFormat(t *testing.T) {
	t.Parallel()
	for kind, component := range map[model.Kind]string{model.KindSpark: "spark.executor", model.KindDriver: "spark.driver"} {
		dir := t.TempDir()
		o := &wire.LaunchRequest{Spec: wire.LaunchSpec{Kind: kind}, Resources: model.Resources{"gpu": {"0", "1"}, "fpga": {"a"}}}
		if err := writeResources(dir, o); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join(dir, resourcesFile))
		if err != nil {
			t.Fatal(err)
		}
		want := `[{"id":{"componentName":"` + component + `","resourceName":"fpga"},"addresses":["a"]},` +
			`{"id":{"componentName":"` + component + `","resourceName":"gpu"},"addresses":["0","1"]}]` + "\n"
		if string(got) != want {
			t.Errorf("%s: %s, want %s", kind, got, want)
		}
	}
	dir := t.TempDir()
	if err := writeResources(dir, &wire.LaunchRequest{Ref: ref(1)}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, resourcesFile)); !os.IsNotExist(err) {
		t.Errorf("file written without resources: %v", err)
	}
}

func TestCommand_EnforceMemorySetsHardLimit(t *testing.T) {
	o := &wire.LaunchRequest{MemoryMiB: 512}
	o.Spec.Kind, o.Spec.Command.Argv, o.Spec.EnforceMemory = model.KindBatch, []string{"true"}, true
	if c, err := new(Launcher).command(o, nil, ""); err != nil || c.limitMiB != 512 {
		t.Errorf("got a limit of %d MiB (%v), want 512", c.limitMiB, err)
	}
}

func TestStagedCopy_IsSharedOnlyInAnArray(t *testing.T) {
	for completions, want := range map[int]bool{1: false, 2: true} {
		o := &wire.LaunchRequest{Ref: ref(0), Spec: wire.LaunchSpec{Kind: model.KindBatch, Completions: completions}}
		if _, _, got := stagedCopy(o, model.Artifact{}); got != want {
			t.Errorf("%d completions: shared = %v, want %v", completions, got, want)
		}
	}
}

// The CLI rejects the variables that Hearth overrides. It would silently lose any other that the launcher sets.
func TestEnvironment_SetsOnlyProtectedVariables(t *testing.T) {
	t.Parallel()
	l := &Launcher{Dir: &workdir.Dir{}, Advertise: "10.0.0.1", LogURL: "http://worker"}
	for _, kind := range []model.Kind{model.KindTasks, model.KindDriver} {
		o := &wire.LaunchRequest{Secret: "secret", Resources: model.Resources{"fpga": {"0"}}}
		o.Spec.Kind, o.Spec.DriverAddr, o.Spec.DriverCert = kind, "driver:1", "digest"
		for _, kv := range l.environment(o, command{}, "/work", "", nil) {
			if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, envPrefix) && !model.OverriddenEnv(name) {
				t.Errorf("%s: %s is not protected", kind, name)
			}
		}
	}
}
