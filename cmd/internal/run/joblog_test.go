package run

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func contents(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// dry returns the output of a dry run, which has no client.
func dry(t *testing.T, o Options) (string, error) {
	t.Helper()
	var out strings.Builder
	o.DryRun = true
	_, _, err := Run(t.Context(), o, Deps{Stdout: &out, Stderr: &out})
	return out.String(), err
}

func entry(seq, exit, signal, command string) string {
	return strings.Join([]string{seq, "h", "1.000", "     0.001", "0", "0", exit, signal, command}, "\t") + "\n"
}

func TestJoblog_SelectsRemainingTasks(t *testing.T) {
	t.Parallel()
	log := joblogHeader + entry("4", "0", "9", "x 4") + entry("1", "1", "0", "x 1") + entry("3", "2", "0", "x 3") + entry("1", "0", "0", "x 1")
	const hint = "hearth: skipping 2 logged task(s) that failed; use --resume-failed to run them again\n"
	for name, c := range map[string]struct {
		log, command string
		inputs       int
		failed       bool
		want, err    string
	}{
		"resume":             {log: log, command: "x", inputs: 5, want: hint + "x 2\nx 5\n"},
		"resume failed":      {log: log, command: "x", inputs: 5, failed: true, want: "x 2\nx 3\nx 4\nx 5\n"},
		"torn entry":         {log: joblogHeader + strings.TrimSuffix(entry("1", "0", "0", "x 1"), "\n"), command: "x", inputs: 1, want: "x 1\n"},
		"torn header":        {log: "Seq\tHo", command: "x", inputs: 1, want: "x 1\n"},
		"another slot":       {log: entry("1", "0", "0", "x 121 12"), command: "x {%}{#} {%}", inputs: 1},
		"newline":            {log: entry("1", "0", "0", "x\x00y 1"), command: "x\ny", inputs: 1},
		"changed command":    {log: log, command: "y", inputs: 5, err: `task 1 was "x 1" and is now "y 1"`},
		"changed, with slot": {log: entry("1", "0", "0", "x a1"), command: "x {%}", inputs: 1, err: "have changed"},
		"fewer inputs":       {log: log, command: "x", inputs: 3, err: "task 4 is logged, but there are only 3 inputs"},
		"not a job log":      {log: "precious", command: "x", inputs: 1, err: "line 1 is not a job log entry"},
	} {
		path := writeFile(t, "log", c.log)
		got, err := dry(t, Options{Command: c.command, Sources: lists(numbers(c.inputs)), Joblog: path, Resume: !c.failed, ResumeFailed: c.failed})
		if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: got %q, %v; want %q, %q", name, got, err, c.want, c.err)
		}
		if after := contents(t, path); after != c.log {
			t.Errorf("%s: a dry run changed the log to %q", name, after)
		}
	}
}

func TestJoblog_ResumesAfterFault(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	path := writeFile(t, "log", "overwritten\n")
	o := Options{
		Command: "echo {}; test {} != 2 || sleep $WAIT", Sources: lists(numbers(3)), Env: []string{"WAIT=600"},
		Joblog: path, KeepOrder: true,
	}
	c, ends := newCluster(t, 1, 1), 0
	r := runOn(t.Context(), t, c, o, func(d *Deps) {
		d.TaskEnded = func(TaskEnd) {
			if ends++; ends != 2 {
				return
			}
			if _, err := openJoblog(&o); err == nil || !strings.Contains(err.Error(), "in use") {
				t.Errorf("opening the log during a run: %v, want it to be in use", err)
			}
			c.end(wire.DriverEnded{State: model.JobFailed, Reason: "no heartbeat"})
		}
	})
	if r.stdout != "1\n" || r.err == nil || !strings.Contains(r.err.Error(), "repeat the command with --resume") {
		t.Fatalf("stdout %q, %v", r.stdout, r.err)
	}
	// Task 3 has completed, but its output was never printed, so it must run again.
	if err := os.WriteFile(path, []byte(contents(t, path)+"2\th\t17"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.Resume, o.Env = true, []string{"WAIT=0"}
	if r := runOn(t.Context(), t, newCluster(t, 1), o, nil); r.code != 0 || r.stdout != "2\n3\n" {
		t.Errorf("code %d, %v, stdout %q", r.code, r.err, r.stdout)
	}
	const rest = `\th\t\d+\.\d{3}\t +\d+\.\d{3}\t0\t2\t0\t0\techo .*\n`
	if got := contents(t, path); !regexp.MustCompile("^" + joblogHeader + "1" + rest + "2" + rest + "3" + rest + "$").MatchString(got) {
		t.Errorf("job log:\n%s", got)
	}
}

func TestJoblog_RejectsInvalid(t *testing.T) {
	t.Parallel()
	for _, o := range []Options{{Resume: true}, {ResumeFailed: true}, {Joblog: "-"}, {Joblog: filepath.Dir(os.Args[0])}} {
		o.Command = "x"
		if _, err := dry(t, o); !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), "joblog") {
			t.Errorf("%+v: %v, want an error about the job log", o, err)
		}
	}
}
