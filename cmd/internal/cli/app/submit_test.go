package app

import (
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
	cmd.Flags().SetInterspersed(false)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return f.spec(cmd, cmdutil.Streams{Env: env}, cmd.Flags().Args())
}

func TestSubmit_Spec(t *testing.T) {
	file := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := specOf(t, []string{"MINE=1", "OTHER=2"},
		"--name", "n", "--executor-cores", "2", "--max-cores", "8", "--memory", "1g", "--resource", "gpu=1",
		"--env", "MINE", "--env", "A=b", "--file", file+":in", "--completions", "5", "--retries", "2", "--max-runtime", "1s", "--disconnect", "singleton",
		"--kill-grace", "30s", "--enforce-memory", "--", "prog", "--flag")
	if err != nil {
		t.Fatal(err)
	}
	want := model.JobSpec{
		Name: "n", User: client.UserName(), Kind: model.KindBatch, CoresMax: 8, Executors: got.Executors,
		Profile:     model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}},
		Completions: 5, Retries: 2,
		ProcessSpec: model.ProcessSpec{
			Command:      model.Command{Argv: []string{"prog", "--flag"}, Env: []string{"MINE=1", "A=b"}},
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

func parsedSubmit(t *testing.T, args ...string) (*submitFlags, *driverFlags, error) {
	t.Helper()
	var f submitFlags
	cmd := NewSubmit(cmdutil.Streams{})
	cmd.ResetFlags()
	f.bind(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	d, err := f.asDriver(cmd)
	return &f, d, err
}

func TestSubmit_ClusterModeMatchesDriverSubmit(t *testing.T) {
	shared := []string{
		"--supervise", "--max-failures", "3",
		"--cores", "2", "--name", "nightly", "--resource", "gpu=1", "--env", "A=b", "--chdir", "/srv", "--require", "zone=a",
		"--artifact", "https://example.org/driver#sha256=" + strings.Repeat("ab", 32), "--disconnect", "singleton", "--max-runtime", "1h", "--wait",
	}
	for _, more := range [][]string{nil, {"--memory", "2g"}} {
		args := append(shared, more...)
		_, got, err := parsedSubmit(t, append(args, "--deploy-mode", "cluster")...)
		if err != nil {
			t.Fatal(err)
		}
		var want driverFlags
		cmd := newDriverSubmit(cmdutil.Streams{})
		cmd.ResetFlags()
		want.bind(cmd)
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		specs := make([]model.JobSpec, 0, 2)
		for _, f := range []*driverFlags{got, &want} {
			spec, err := f.spec(t.Context(), cmdutil.Streams{}, []string{"./driver", "x"})
			if err != nil {
				t.Fatal(err)
			}
			specs = append(specs, spec)
		}
		if diff := cmp.Diff(specs[1], specs[0]); diff != "" {
			t.Errorf("specs differ (-driver submit +submit):\n%s", diff)
		}
		if specs[0].MaxRuntimeMs != time.Hour.Milliseconds() || !specs[0].Supervise || specs[0].MaxFailures != 3 || specs[0].Require["zone"] != "a" || !got.wait {
			t.Errorf("flags are lost: %+v", specs[0])
		}
	}
}

func TestSubmit_RejectsFlagsOfOtherMode(t *testing.T) {
	for _, test := range []struct{ args, want string }{
		{"--supervise", "--supervise: requires --deploy-mode cluster"},
		{"--artifact x --supervise", "--supervise, --artifact: requires --deploy-mode cluster"},
		{"--deploy-mode cluster --executors 2 --prefer a=b", "--executors, --prefer: requires --deploy-mode client"},
		{"--deploy-mode yarn", `--deploy-mode "yarn": must be client or cluster`},
	} {
		if _, _, err := parsedSubmit(t, strings.Fields(test.args)...); err == nil || err.Error() != test.want {
			t.Errorf("%s: %v, want %s", test.args, err, test.want)
		}
	}
	if _, d, err := parsedSubmit(t, "--executors", "2"); d != nil || err != nil {
		t.Errorf("client mode: %+v, %v", d, err)
	}
}

// A shell line passed as the program by mistake may contain a secret.
func TestSubmit_DefaultNameOmitsSecrets(t *testing.T) {
	for program, want := range map[string]string{"/bin/sleep": "sleep", "KEY=a/SEKRIT": "command", "mysql -pSEKRIT": "command"} {
		f := workFlags{memory: "1g"}
		if got := f.read(cmdutil.Streams{}, []string{program}, new(problems)).Name; got != want {
			t.Errorf("%q: got %q, want %q", program, got, want)
		}
	}
}
