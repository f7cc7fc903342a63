package model_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/enumtest"
)

func TestFits_ResourceLimits(t *testing.T) {
	t.Parallel()
	free := model.Free{
		Cores: 4, MemoryMiB: 1024,
		Offered: model.Resources{"gpu": {"0", "1", "2"}}, Used: model.Resources{"gpu": {"1"}},
	}
	for _, tc := range []struct {
		name   string
		cores  int
		memory int64
		need   map[string]int
		want   bool
	}{
		{"exact fit", 4, 1024, map[string]int{"gpu": 2}, true},
		{"too many cores", 5, 1, nil, false},
		{"too much memory", 1, 1025, nil, false},
		{"too many addresses", 1, 1, map[string]int{"gpu": 3}, false},
		{"unknown resource", 1, 1, map[string]int{"fpga": 1}, false},
		{"zero cores", 0, 1, nil, false},
	} {
		if got := model.Fits(free, tc.cores, tc.memory, tc.need); got != tc.want {
			t.Errorf("%s: got %t, want %t", tc.name, got, tc.want)
		}
	}
	got, ok := model.TakeAddresses(free, map[string]int{"gpu": 2})
	if diff := cmp.Diff(model.Resources{"gpu": {"0", "2"}}, got); !ok || diff != "" {
		t.Errorf("TakeAddresses (-want +got):\n%s", diff)
	}
	if _, ok := model.TakeAddresses(free, map[string]int{"gpu": 3}); ok {
		t.Error("took more addresses than are free")
	}
}

func TestExecutorState_Transitions(t *testing.T) {
	t.Parallel()
	for _, s := range model.ExecutorStates() {
		for _, next := range model.ExecutorStates() {
			if s.Terminal() && s.CanBecome(next) {
				t.Errorf("%s can become %s although it is final", s, next)
			}
		}
		if !s.Terminal() && !s.CanBecome(model.ExecutorLost) {
			t.Errorf("%s cannot become LOST", s)
		}
		if s.Live() && s.Terminal() {
			t.Errorf("%s is both live and final", s)
		}
	}
}

func TestIDs_RoundTrip(t *testing.T) {
	t.Parallel()
	id := model.AppIDFor(1795993200000, 12345)
	if n, err := id.Number(); err != nil || n != 12345 {
		t.Errorf("number of %s: got %d, %v", id, n, err)
	}
	ref, err := model.ParseExecutorRef(string(id) + "/7")
	if want := (model.ExecutorRef{Job: id, Executor: 7}); err != nil || ref != want {
		t.Errorf("got %+v, %v, want %+v", ref, err, want)
	}
	for _, bad := range []string{"", "app-1/2", string(id), string(id) + "/", string(id) + "/-1", string(id) + "/x", "worker-20261130061500-0001/0"} {
		if _, err := model.ParseExecutorRef(bad); err == nil || !strings.Contains(err.Error(), bad) {
			t.Errorf("%q: got error %v, want one that names it", bad, err)
		}
	}
}

func TestClusterIdentity_Accepts(t *testing.T) {
	t.Parallel()
	own := model.ClusterIdentity{ID: "a", Epoch: 2, EpochID: 7}
	for _, tc := range []struct {
		name string
		peer model.ClusterIdentity
		want error
	}{
		{"same identity", own, nil},
		{"zero identity", model.ClusterIdentity{}, nil},
		{"higher epoch", model.ClusterIdentity{ID: "a", Epoch: 3, EpochID: 1}, nil},
		{"different cluster", model.ClusterIdentity{ID: "b", Epoch: 2, EpochID: 7}, model.ErrForeignCluster},
		{"lower epoch", model.ClusterIdentity{ID: "a", Epoch: 1, EpochID: 7}, model.ErrStaleEpoch},
		{"different epoch ID", model.ClusterIdentity{ID: "a", Epoch: 2, EpochID: 8}, model.ErrStaleEpoch},
	} {
		if err := own.Accepts(tc.peer); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
		}
	}
}

func TestJobSpec_ValidateReportsAllErrors(t *testing.T) {
	t.Parallel()
	err := model.JobSpec{
		Kind: model.KindService, CoresMax: -1, Executors: 1, Retries: 2,
		Profile: model.Profile{Cores: -2},
		ProcessSpec: model.ProcessSpec{
			Command: model.Command{Env: []string{"=x"}, Dir: "rel"},
			Files:   []model.File{{Name: "../up"}},
		},
	}.Validate()
	if !errors.Is(err, model.ErrInvalid) {
		t.Fatalf("got %v, want invalid", err)
	}
	for _, field := range []string{
		"name", "cores_max -1", "retries 2", "executor_cores -2",
		"executor_memory_mib 0", "\"=x\"", "\"rel\"", "\"../up\"", "command: must not be empty",
	} {
		if !strings.Contains(err.Error(), field) {
			t.Errorf("the error does not mention %s:\n%v", field, err)
		}
	}
	big := model.JobSpec{
		Name: "big", Kind: model.KindService, Executors: 1,
		Profile: model.Profile{Cores: 1, MemoryMiB: 1},
		ProcessSpec: model.ProcessSpec{
			Command: model.Command{Argv: []string{"true"}},
			Files:   []model.File{{Name: "blob", Data: make([]byte, model.MaxSpecBytes+1)}},
		},
	}
	if err := big.Validate(); !errors.Is(err, model.ErrTooLarge) {
		t.Errorf("got %v, want too large", err)
	}
}

// validSpecs returns a minimal valid spec of each kind.
func validSpecs() map[model.Kind]model.JobSpec {
	command := model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}}
	specs := map[model.Kind]model.JobSpec{
		model.KindBatch:   {ProcessSpec: command, Executors: 1, Completions: 1},
		model.KindService: {ProcessSpec: command, Executors: 1},
		model.KindTasks:   {DriverAddr: "host:4000"},
		model.KindSpark:   {DriverAddr: "host:4000", Spark: &model.SparkSpec{MainClass: "Backend", Identity: "one"}},
		model.KindDriver:  {ProcessSpec: command},
	}
	for kind, s := range specs {
		s.Name, s.Kind, s.Profile = "job", kind, model.Profile{Cores: 1, MemoryMiB: 512}
		specs[kind] = s
	}
	return specs
}

// wantFieldsRejected checks that a valid spec becomes invalid with each change, and that the error names the field.
func wantFieldsRejected(t *testing.T, valid model.JobSpec, changes map[string]func(*model.JobSpec)) {
	t.Helper()
	if err := valid.Validate(); err != nil {
		t.Fatalf("kind %s: %v", valid.Kind, err)
	}
	for field, change := range changes {
		s := valid.Clone()
		change(&s)
		if err := s.Validate(); !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), field) {
			t.Errorf("kind %s with %s: got %v, want an error that names the field", s.Kind, field, err)
		}
	}
}

func TestJobSpec_DriverRejectsTheFieldsOfApplications(t *testing.T) {
	t.Parallel()
	wantFieldsRejected(t, validSpecs()[model.KindDriver], map[string]func(*model.JobSpec){
		"cores_max":     func(s *model.JobSpec) { s.CoresMax = 1 },
		"executors":     func(s *model.JobSpec) { s.Executors = 1 },
		"completions":   func(s *model.JobSpec) { s.Completions = 1 },
		"retries":       func(s *model.JobSpec) { s.Retries = 1 },
		"min_executors": func(s *model.JobSpec) { s.MinExecutors = 1 },
		"prefer":        func(s *model.JobSpec) { s.Prefer = map[string]string{"zone": "a"} },
		"driver_addr":   func(s *model.JobSpec) { s.DriverAddr = "host:4000" },
		"driver_cert":   func(s *model.JobSpec) { s.DriverCert = strings.Repeat("ab", 32) },
		"driver,":       func(s *model.JobSpec) { s.Driver, s.Attempt = "driver-20261130061500-0003", 1 },
		"attempt":       func(s *model.JobSpec) { s.Attempt = 1 },
		"spark":         func(s *model.JobSpec) { s.Spark = validSpecs()[model.KindSpark].Spark },
	})
}

func TestJobSpec_ApplicationRejectsTheFieldsOfDrivers(t *testing.T) {
	t.Parallel()
	for _, valid := range validSpecs() {
		if valid.IsDriver() {
			continue
		}
		wantFieldsRejected(t, valid, map[string]func(*model.JobSpec){
			"supervise":        func(s *model.JobSpec) { s.Supervise = true },
			"spark_submit":     func(s *model.JobSpec) { s.SparkSubmit = true },
			"executor_profile": func(s *model.JobSpec) { s.ExecutorProfile = s.Profile },
			"executor_require": func(s *model.JobSpec) { s.ExecutorRequire = map[string]string{"zone": "a"} },
		})
	}
}

func TestRejection_WrapsSentinel(t *testing.T) {
	t.Parallel()
	for _, r := range enumtest.Values[model.Rejection](t, ".") {
		err := r.Err("text")
		if errors.Unwrap(err) == nil || !strings.Contains(err.Error(), string(r)) {
			t.Errorf("%s: got %v, want an error that names it and wraps a sentinel", r, err)
		}
	}
	if model.RejectNone.Err("text") != nil {
		t.Error("RejectNone.Err returned an error")
	}
}

func TestExecutor_FailureText(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		e    model.Executor
		want string
	}{
		{model.Executor{ExitCode: 4}, "exit code 4"},
		{model.Executor{ExitCode: 4, Reason: "exit code 4"}, "exit code 4"},
		{model.Executor{ExitCode: 1, Reason: "out of luck"}, "exit code 1 (out of luck)"},
		{model.Executor{Signal: 9, Reason: "ended by signal 9 (SIGKILL)"}, "ended by signal 9 (SIGKILL)"},
		{model.Executor{Signal: 9, Reason: "killed by the kernel"}, "signal 9 (killed by the kernel)"},
		{model.Executor{Cause: model.CauseStart, ExitCode: -1, Reason: "could not be started: no such file"}, "could not be started: no such file"},
		{model.Executor{Cause: model.CauseStart, ExitCode: -1, Reason: "no such file"}, "process could not be started (no such file)"},
	} {
		if got := tc.e.Failure(); got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.e, got, tc.want)
		}
	}
}
