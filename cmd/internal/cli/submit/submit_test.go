package submit

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// specOf returns the spec that submit builds from args.
func specOf(t *testing.T, env []string, args ...string) (model.JobSpec, error) {
	t.Helper()
	var f submitFlags
	cmd := &cobra.Command{Use: "submit"}
	f.bind(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return f.spec(t.Context(), cmd.Flags(), cmdutil.Streams{Env: env}, cmd.Flags().Args())
}

func TestSubmit_Spec(t *testing.T) {
	file := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := specOf(t, []string{"MINE=1", "OTHER=2"},
		"--name", "n", "--cores", "2", "--max-cores", "8", "--memory", "1g", "--resource", "gpu=1",
		"--env", "MINE", "--env", "A=b", "--file", file+":in", "--completions", "5", "--retries", "2", "--max-runtime", "1s", "--disconnect", "singleton",
		"--kill-grace", "30s", "--enforce-memory", "--", "prog", "--flag")
	if err != nil {
		t.Fatal(err)
	}
	want := model.JobSpec{
		Name: "n", Named: true, User: client.UserName(), Kind: model.KindBatch, CoresMax: 8, Executors: got.Executors,
		Profile:     model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}},
		Completions: 5, Retries: 2,
		ProcessSpec: model.ProcessSpec{
			Command:      model.Command{Argv: []string{"prog", "--flag"}, Env: []string{"A=b", "MINE=1"}},
			Files:        []model.File{{Name: "in", Mode: 0o600, Data: []byte("x")}},
			MaxRuntimeMs: 1000, KillGraceMs: 30_000, EnforceMemory: true, Disconnect: model.DisconnectSingleton,
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestSubmit_ExecutorCount(t *testing.T) {
	for _, tc := range []struct {
		name string
		args []string
		want int
	}{
		{"one by default", nil, 1},
		{"explicit", []string{"--executors", "3"}, 3},
		{"from completions", []string{"--completions", "5"}, 5},
		{"fewer than the completions", []string{"--completions", "5", "--executors", "2"}, 2},
		{"from max cores", []string{"--service", "--max-cores", "8"}, model.TargetUnlimited},
	} {
		t.Run(tc.name, func(t *testing.T) {
			spec, err := specOf(t, nil, append(tc.args, "--", "true")...)
			if err != nil {
				t.Fatal(err)
			}
			if spec.Executors != tc.want {
				t.Errorf("got %d, want %d", spec.Executors, tc.want)
			}
		})
	}
}

func TestSubmit_Defaults(t *testing.T) {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	type defaults struct {
		Kind                 model.Kind
		Completions, Retries int
		Dir                  string
	}
	for args, want := range map[string]defaults{
		"":                            {model.KindBatch, 1, 0, here},
		"--executors 4":               {model.KindBatch, 4, 3, here},
		"--completions 4 --retries 0": {model.KindBatch, 4, 0, here},
		"--service --chdir /srv":      {model.KindService, 0, 0, "/srv"},
		"--chdir sub":                 {model.KindBatch, 1, 0, filepath.Join(here, "sub")},
		"--private-dir":               {model.KindBatch, 1, 0, ""},
	} {
		spec, err := specOf(t, nil, append(strings.Fields(args), "--", "true")...)
		if got := (defaults{spec.Kind, spec.Completions, spec.Retries, spec.Command.Dir}); err != nil || got != want {
			t.Errorf("%q: got %+v, %v; want %+v", args, got, err, want)
		}
	}
}

func TestSubmit_NamesWhatCannotReachTheProcess(t *testing.T) {
	for args, want := range map[string]string{
		"echo a\xffb":                      `argument "a\xffb": must be valid UTF-8`,
		"--chdir /\xff true":               `working directory "/\xff": must be valid UTF-8`,
		"--env A=\xff true":                `--env "A": name and value must be valid UTF-8`,
		"--env HEARTH_JOB_INDEX=9 true":    "--env HEARTH_JOB_INDEX: Hearth sets",
		"--env HEARTH_RESOURCE_GPU=0 true": "--env HEARTH_RESOURCE_GPU: Hearth sets",
	} {
		if _, err := specOf(t, nil, strings.Fields(args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", args, err, want)
		}
	}
	if _, err := specOf(t, nil, "--env", "HEARTH_TLS_DIR=/tls", "true"); err != nil {
		t.Errorf("a client setting: %v", err)
	}
}

func TestSubmit_UnknownDisconnectPolicy(t *testing.T) {
	_, err := specOf(t, nil, "--disconnect", "twice", "--", "true")
	if err == nil || cmdutil.ExitCode(err) != cmdutil.ExitUsage || !strings.Contains(err.Error(), "singleton") {
		t.Errorf("got %v, want a usage error that names the policies", err)
	}
}

func TestSubmit_ClusterMode(t *testing.T) {
	digest := strings.Repeat("ab", 32)
	got, err := specOf(t, nil, strings.Fields("--deploy-mode cluster --supervise --cores 2 --name nightly --resource gpu=1 --env A=b --queue etl "+
		"--require zone=a --artifact https://example.org/driver#sha256="+digest+" --disconnect singleton --max-runtime 2d --retry-delay 1d ./driver x")...)
	if err != nil {
		t.Fatal(err)
	}
	want := model.JobSpec{
		Name: "nightly", Named: true, User: client.UserName(), Kind: model.KindDriver, Queue: "etl", Supervise: true,
		Profile: model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}},
		ProcessSpec: model.ProcessSpec{
			Command:   model.Command{Argv: []string{"./driver", "x"}, Env: []string{"A=b"}},
			Artifacts: []model.Artifact{{URL: "https://example.org/driver", SHA256: digest, Name: "driver", Executable: true}},
			Require:   map[string]string{"zone": "a"}, Disconnect: model.DisconnectSingleton,
			MaxRuntimeMs: (48 * time.Hour).Milliseconds(), RetryDelayMs: (24 * time.Hour).Milliseconds(), ReadOnlyDir: true,
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	got, err = specOf(t, nil, strings.Fields("--deploy-mode cluster --memory 2g --chdir /srv true")...)
	if err != nil || got.Profile.MemoryMiB != 2048 || got.Command.Dir != "/srv" || got.Supervise {
		t.Errorf("got %+v, %v; want an unsupervised driver with 2g in /srv", got, err)
	}
}

func TestRetries_CountFurtherTriesInEveryCommand(t *testing.T) {
	type limits struct {
		Retries, MaxFailures int
		Supervise            bool
	}
	for args, want := range map[string]limits{
		"--retries 2":                       {2, 0, false},
		"--service":                         {0, 0, false},
		"--service --retries 0":             {0, 1, false},
		"--deploy-mode cluster --supervise": {0, 0, true},
		"--deploy-mode cluster --retries 2": {0, 3, false},
		"--deploy-mode cluster --retries 0": {0, 0, false},
	} {
		spec, err := specOf(t, nil, append(strings.Fields(args), "true")...)
		if got := (limits{spec.Retries, spec.MaxFailures, spec.Supervise}); err != nil || got != want {
			t.Errorf("submit %s: got %+v, %v; want %+v", args, got, err, want)
		}
	}
	for _, args := range []string{"--service --retries -1", "--deploy-mode cluster --retries 64"} {
		if _, err := specOf(t, nil, append(strings.Fields(args), "true")...); err == nil || !strings.Contains(err.Error(), "between 0 and 63") {
			t.Errorf("submit %s: got %v, want the range", args, err)
		}
	}

	for args, want := range map[string]int{"": 0, "--retries 2": 2} {
		var f runFlags
		cmd := new(cobra.Command)
		f.bind(cmd)
		err := errors.Join(cmd.ParseFlags(strings.Fields(args)), f.options(cmdutil.Streams{}, []string{"true"}))
		if err != nil || f.opts.Retries != want {
			t.Errorf("run %s: got %d retries, %v; want %d", args, f.opts.Retries, err, want)
		}
	}
}

func TestSubmit_RejectsFlagsOfOtherMode(t *testing.T) {
	for _, test := range []struct{ args, want string }{
		{"--supervise", "--supervise: requires --deploy-mode cluster"},
		{"--artifact x --supervise", "--artifact: requires --deploy-mode cluster\n--supervise: requires --deploy-mode cluster"},
		{"--deploy-mode cluster --executors 2", "--executors: does not apply to a job in cluster mode; remove it"},
		{"--deploy-mode cluster --prefer a=b", "--prefer: does not apply to a job in cluster mode; remove it"},
		{"--deploy-mode yarn", `--deploy-mode "yarn": must be client or cluster`},
	} {
		if _, err := specOf(t, nil, strings.Fields(test.args+" true")...); err == nil || err.Error() != test.want {
			t.Errorf("%s: %v, want %s", test.args, err, test.want)
		}
	}
}

// A shell line passed as the program by mistake may contain a secret.
func TestSubmit_DefaultNameOmitsSecrets(t *testing.T) {
	for program, want := range map[string]string{"/bin/sleep": "sleep", "KEY=a/SEKRIT": "command", "mysql -pSEKRIT": "command"} {
		if got, err := specOf(t, nil, program); err != nil || got.Name != want {
			t.Errorf("%q: got %q, %v; want %q", program, got.Name, err, want)
		}
	}
}
