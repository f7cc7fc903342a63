package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func numbers(n int) []string {
	var out []string
	for i := range n {
		out = append(out, strconv.Itoa(i+1))
	}
	return out
}

// lists returns one source per list.
func lists(all ...[]string) (sources []Source) {
	for _, args := range all {
		sources = append(sources, Source{Args: args})
	}
	return sources
}

func TestRun_KeepOrder(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 2, 3)
	o := Options{
		Command: "echo {} $NAME $HERE; cat f; echo e{} >&2", Sources: lists(numbers(40)), KeepOrder: true,
		Env: []string{"NAME=va lue", "HERE"}, Environ: []string{"HERE=x", "OTHER=y"},
		Transfer: []string{writeFile(t, "f", "file\n")}, ResultsDir: filepath.Join(t.TempDir(), "results"), User: "ann",
	}
	r := runOn(t.Context(), t, c, o, nil)
	var out, errs strings.Builder
	for i := range 40 {
		fmt.Fprintf(&out, "%d va lue x\nfile\n", i+1)
		fmt.Fprintf(&errs, "e%d\n", i+1)
	}
	if r.code != 0 || r.err != nil || r.stdout != out.String() || r.stderr != errs.String() {
		t.Errorf("code %d, %v, stdout %q, stderr %q", r.code, r.err, r.stdout, r.stderr)
	}
	r.sum.Elapsed = 0
	if diff := cmp.Diff(Summary{App: testApp, Tasks: 40, Succeeded: 40}, r.sum); diff != "" {
		t.Errorf("summary (-want +got):\n%s", diff)
	}
	if f := c.finished(); f.State != model.JobFinished || f.ExitCode != 0 {
		t.Errorf("finish request: %+v", f)
	}
	if b, err := os.ReadFile(filepath.Join(o.ResultsDir, "1", "40", "stdout")); err != nil || string(b) != "40 va lue x\nfile\n" {
		t.Errorf("saved %q (%v)", b, err)
	}
	if err := model.ValidDigest(c.spec.DriverCert); err != nil {
		t.Errorf("driver certificate digest: %v", err)
	}
	c.spec.DriverAddr, c.spec.DriverCert = "", ""
	want := model.JobSpec{
		Name: "echo", User: "ann", Kind: model.KindTasks, Executors: 1,
		Profile: model.Profile{Cores: 1, MemoryMiB: DefaultMemoryMiB},
	}
	if diff := cmp.Diff(want, c.spec); diff != "" {
		t.Errorf("application (-want +got):\n%s", diff)
	}
}

// writeFile returns a path that --file copies as name.
func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := t.TempDir() + "/./" + name
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRun_ExitCodeCountsFailures(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 4)
	var ends []TaskEnd
	r := runOn(t.Context(), t, c, Options{
		Command: "exit {}", Sources: lists([]string{"0", "7", "0", "1"}), Retries: 2, Cores: 2, Jobs: 2,
	}, func(d *Deps) { d.TaskEnded = func(e TaskEnd) { ends = append(ends, e) } })
	if r.code != 2 || r.err != nil || r.sum.Failed != 2 || r.sum.Succeeded != 2 || r.sum.Retried != 4 {
		t.Errorf("code %d, %v, summary %+v", r.code, r.err, r.sum)
	}
	for _, e := range ends {
		if tries := map[string]int{"0": 1, "7": 3, "1": 3}[e.Inputs[0]]; e.Tries != tries || strconv.Itoa(e.ExitCode) != e.Inputs[0] || e.Host != "h" {
			t.Errorf("end %+v, want %d tries", e, tries)
		}
	}
	if f := c.finished(); f.State != model.JobFailed || f.ExitCode != 2 || f.Reason != "2 of 4 tasks failed" {
		t.Errorf("finish request: %+v", f)
	}
	if c.spec.CoresMax != 4 || c.spec.Profile.Cores != 2 {
		t.Errorf("the application asks for %+v", c.spec)
	}
}

func TestRun_RetriesUntilSuccess(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	marks := t.TempDir()
	r := runOn(t.Context(), t, newCluster(t, 1), Options{
		Command: "echo try {}; mkdir " + marks + "/{} 2>/dev/null && exit 1; echo well >&2", Sources: lists([]string{"a", "b"}), Retries: 1, KeepOrder: true,
	}, nil)
	if r.code != 0 || r.stdout != "try a\ntry b\n" || r.stderr != "well\nwell\n" || r.sum.Retried != 2 {
		t.Errorf("code %d, summary %+v, stdout %q, stderr %q", r.code, r.sum, r.stdout, r.stderr)
	}
}

func TestRun_ReportsTimeoutsAndSignals(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	// The inputs are quoted, so each is the name of a program: use eval.
	r := runOn(t.Context(), t, newCluster(t, 2), Options{
		Command: "eval {}", Sources: lists([]string{"sleep 60", "kill -KILL $$"}), KeepOrder: true,
		Timeout: 5 * time.Second, // the second task must start and die within it
	}, nil)
	if r.code != 2 || !strings.Contains(r.stderr, `task 1 ("sleep 60"): timed out after`) ||
		!strings.Contains(r.stderr, "task 2") || !strings.Contains(r.stderr, "signal 9") {
		t.Errorf("code %d, stderr %q", r.code, r.stderr)
	}
}

func TestRun_HaltNowKillsRunningTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	halt, err := ParseHalt("now,fail=1")
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, 2)
	r := runOn(t.Context(), t, c, Options{
		Command: "test {} = 1 && sleep 600; test {} = 2 && exit 42; echo no", Sources: lists(numbers(50)), Jobs: 2, Halt: halt,
	}, nil)
	if r.code != 42 || r.sum.Failed != 1 || r.sum.Succeeded != 0 || r.sum.NotDone != r.sum.Tasks-1 {
		t.Errorf("code %d, summary %+v, stdout %q", r.code, r.sum, r.stdout)
	}
	if f := c.finished(); f.ExitCode != 42 || f.State != model.JobFailed {
		t.Errorf("finish request: %+v", f)
	}
}

func TestRun_HaltSoonWaitsForRunningTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	halt, err := ParseHalt("soon,fail=1")
	if err != nil {
		t.Fatal(err)
	}
	gate := filepath.Join(t.TempDir(), "gate")
	ends := 0
	r := runOn(t.Context(), t, newCluster(t, 2), Options{
		Command: "if [ {} = 1 ]; then while [ ! -e " + gate + " ]; do sleep 0.02; done; echo ended; else exit 9; fi",
		Sources: lists(numbers(30)), Jobs: 2, Halt: halt,
	}, func(d *Deps) {
		d.TaskEnded = func(TaskEnd) {
			if ends++; ends == 1 {
				if err := os.WriteFile(gate, nil, 0o600); err != nil {
					t.Error(err)
				}
			}
		}
	})
	if r.stdout != "ended\n" || r.sum.Succeeded != 1 || r.code != 9 || r.sum.Failed != 1 || r.sum.NotDone != r.sum.Tasks-2 {
		t.Errorf("code %d, summary %+v, stdout %q", r.code, r.sum, r.stdout)
	}
}

func TestRun_LongOutput(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	const size = 3 * wire.MaxTaskOutput
	r := runOn(t.Context(), t, newCluster(t, 2), Options{
		Command: fmt.Sprintf("head -c %d /dev/zero | tr '\\0' {}; echo; echo e{} >&2", size), Sources: lists([]string{"a", "b", "c"}), KeepOrder: true,
	}, nil)
	var want strings.Builder
	for _, s := range []string{"a", "b", "c"} {
		want.WriteString(strings.Repeat(s, size) + "\n")
	}
	if r.code != 0 || r.stdout != want.String() || r.stderr != "ea\neb\nec\n" {
		t.Errorf("code %d, %d bytes of output, want %d; stderr %q", r.code, len(r.stdout), want.Len(), r.stderr)
	}
}

func TestRun_RerunsLostTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 2, 2)
	var reruns int
	ends := 0
	r := runOn(t.Context(), t, c, Options{Command: "echo {}; sleep 0.05", Sources: lists(numbers(40)), KeepOrder: true}, func(d *Deps) {
		d.TaskEnded = func(TaskEnd) {
			if ends++; ends == 8 {
				c.mu.Lock()
				c.kill[0]()
				c.mu.Unlock()
				c.launch(2)
			}
		}
		d.Observer = func(e tasksched.Event) {
			if e.Kind == tasksched.EventTaskRerun {
				reruns++
			}
		}
	})
	if want := strings.Join(numbers(40), "\n") + "\n"; r.code != 0 || r.stdout != want {
		t.Errorf("code %d, stdout %q, stderr %q", r.code, r.stdout, r.stderr)
	}
	if reruns == 0 || r.sum.Reruns != reruns {
		t.Errorf("%d reruns in the summary, %d seen, want some", r.sum.Reruns, reruns)
	}
}

func TestRun_AtMostOnceFailsLostTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 2, 2)
	ends := 0
	options := Options{Command: "echo {}; sleep 0.05", Sources: lists(numbers(40)), AtMostOnce: true}
	r := runOn(t.Context(), t, c, options, func(d *Deps) {
		d.TaskEnded = func(TaskEnd) {
			if ends++; ends == 8 {
				c.mu.Lock()
				c.kill[0]()
				c.mu.Unlock()
			}
		}
	})
	if s := r.sum; s.Reruns != 0 || s.Failed < 1 || s.Failed > 2 || s.Succeeded != 40-s.Failed || !strings.Contains(r.stderr, "not run again") {
		t.Errorf("got %+v and stderr %q, want only the tasks of one executor to fail", s, r.stderr)
	}
}

func TestRun_InterruptFinishesApp(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := runOn(ctx, t, c, Options{Command: "echo {}; test {} = 1 || sleep 600", Sources: lists(numbers(20))}, func(d *Deps) {
		d.TaskEnded = func(TaskEnd) { cancel() }
	})
	if r.code != CodeInterrupted || r.err != nil || r.stdout != "1\n" || r.sum.NotDone != r.sum.Tasks-1 {
		t.Errorf("code %d, %v, summary %+v, stdout %q", r.code, r.err, r.sum, r.stdout)
	}
	if f := c.finished(); f.State != model.JobFailed || f.Reason != "interrupted" || f.ExitCode != CodeInterrupted {
		t.Errorf("finish request: %+v", f)
	}
}

func TestRun_AbortSkipsCleanup(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	abort := make(chan struct{})
	began := time.Now()
	r := runOn(ctx, t, c, Options{Command: "test {} = 1 || { trap '' TERM; sleep 600 & wait; wait; }", Sources: lists([]string{"1", "2"})}, func(d *Deps) {
		d.Abort = abort
		d.TaskEnded = func(TaskEnd) {
			cancel()
			close(abort)
		}
	})
	if took := time.Since(began); took > cancelGrace {
		testtier.Timed(t).Errorf("Run returned after %s, want at most %s", took, cancelGrace)
	}
	if r.code != CodeInterrupted {
		t.Errorf("got code %d, want %d", r.code, CodeInterrupted)
	}
}

func TestFinishContext_InterruptShortensTimeout(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		ctx, interrupt := context.WithTimeout(t.Context(), time.Second)
		defer interrupt()
		began := time.Now()
		finish, cancel := finishContext(ctx)
		defer cancel()
		<-finish.Done()
		if got, want := time.Since(began), time.Second+interruptTimeout; got != want {
			t.Errorf("expired after %s, want %s", got, want)
		}
	})
}

func TestRun_InterruptBeforeRegistration(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	cl, err := client.New(client.Config{Masters: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, code, err := Run(ctx, Options{Command: "x", Sources: lists([]string{"a", "b"})}, Deps{Client: cl, Stdout: io.Discard, Stderr: io.Discard})
	if code != CodeInterrupted || err != nil {
		t.Errorf("code %d, %v", code, err)
	}
}

func TestRun_KilledAppIsFault(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 1)
	r := runOn(t.Context(), t, c, Options{Command: "test {} = 1 || sleep 600", Sources: lists([]string{"1", "2"})}, func(d *Deps) {
		d.TaskEnded = func(TaskEnd) { c.end(wire.DriverEnded{State: model.JobKilled, Reason: "by bob"}) }
	})
	var ended *tasksched.AppEndedError
	if r.code != CodeFault || !errors.As(r.err, &ended) || ended.Reason != "by bob" {
		t.Errorf("code %d, %v", r.code, r.err)
	}
}

// whenWritten calls found once its output contains text.
type whenWritten struct {
	bytes.Buffer
	text  string
	found func()
}

func (w *whenWritten) Write(p []byte) (int, error) {
	n, err := w.Buffer.Write(p)
	if strings.Contains(w.String(), w.text) {
		w.found()
	}
	return n, err
}

func TestRun_ExplainsMissingExecutors(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t)
	c.why = api.Why{Waiting: true, Never: true, Text: "needs 99 cores per executor"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := runOn(ctx, t, c, Options{Command: "true", Sources: lists([]string{"1"})}, func(d *Deps) {
		d.Stderr = &whenWritten{text: "it cannot start on this cluster as it is: needs 99 cores per executor", found: cancel}
	})
	if r.code != CodeInterrupted || r.err != nil {
		t.Errorf("code %d, %v, want the explanation followed by an interrupt", r.code, r.err)
	}
}

func TestRun_RejectedSpecIsUsageError(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 1)
	c.registerErr = fmt.Errorf("%w: queue \"none\"", model.ErrInvalid)
	r := runOn(t.Context(), t, c, Options{Command: "true", Sources: lists([]string{"1"})}, nil)
	if r.code != CodeUsage || r.err == nil || !strings.Contains(r.err.Error(), `queue "none"`) {
		t.Errorf("code %d, %v, want %d and the reason", r.code, r.err, CodeUsage)
	}
}

func TestRun_StreamsStdin(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	in, feed := io.Pipe()
	go func() {
		for _, s := range []string{"a\n", "b c\n", "last"} {
			if _, err := io.WriteString(feed, s); err != nil {
				t.Error(err)
			}
		}
		feed.Close()
	}()
	r := runOn(t.Context(), t, newCluster(t, 1), Options{Command: "echo", KeepOrder: true}, func(d *Deps) { d.Stdin = in })
	if r.code != 0 || r.stdout != "a\nb c\nlast\n" {
		t.Errorf("code %d, %v, stdout %q", r.code, r.err, r.stdout)
	}
}

func TestRun_BadInputIsUsageError(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := runOn(t.Context(), t, newCluster(t, 1), Options{Command: "echo"}, func(d *Deps) { d.Stdin = strings.NewReader("a\nb\x00\nc\n") })
	if r.code != CodeUsage || !errors.Is(r.err, model.ErrInvalid) {
		t.Errorf("code %d, %v", r.code, r.err)
	}
}

func TestRun_TransfersPerTaskFiles(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	here := writeFile(t, "here", "text\n")
	r := runOn(t.Context(), t, newCluster(t, 1), Options{
		Command: "cat {/}", Sources: lists([]string{here, here + "-not"}), Transfer: []string{"{}"},
	}, nil)
	if r.code != 1 || r.stdout != "text\n" || !strings.Contains(r.stderr, "could not be run") {
		t.Errorf("code %d, stdout %q, stderr %q", r.code, r.stdout, r.stderr)
	}
}

func TestRun_ProgressBar(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := runOn(t.Context(), t, newCluster(t, 1), Options{Command: "echo {}; echo e{} >&2", Sources: lists(numbers(3)), KeepOrder: true}, func(d *Deps) {
		d.IsTerminal = true
	})
	if r.code != 0 || r.stdout != "1\n2\n3\n" {
		t.Errorf("code %d, stdout %q", r.code, r.stdout)
	}
	for _, want := range []string{"e1\n", "e2\n", "e3\n", "/3"} {
		if !bytes.Contains([]byte(r.stderr), []byte(want)) {
			t.Errorf("stderr lacks %q: %q", want, r.stderr)
		}
	}
}

func TestRun_WriteErrorIsFault(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 1)
	r := runOn(t.Context(), t, c, Options{Command: "echo {}", Sources: lists(numbers(100))}, func(d *Deps) { d.Stdout = brokenPipe{} })
	if r.code != CodeFault || !errors.Is(r.err, io.ErrClosedPipe) || c.finished().State != model.JobFailed {
		t.Errorf("code %d, %v, finish request %+v", r.code, r.err, c.finished())
	}
}

type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// Lost tasks are rerun without a result, so repeated executor failures would otherwise be
// invisible.
func TestRun_ReportsExecutorLoss(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	c := newCluster(t, 2)
	o := Options{Command: "test {}$HEARTH_TASK_ATTEMPT != 11 || sleep 600", Sources: lists(numbers(2))}
	r := runOn(t.Context(), t, c, o, func(d *Deps) {
		d.TaskEnded = func(e TaskEnd) {
			if e.Seq == 2 {
				c.mu.Lock()
				c.setLocked(wire.DriverExecutor{ID: 0, State: model.ExecutorFailed, Reason: "out of memory"})
				c.mu.Unlock()
				c.launch(1)
			}
		}
	})
	if want := "hearth: executor 0 on h terminated with 1 unfinished task(s): FAILED: out of memory\n"; r.code != 0 || r.stderr != want {
		t.Errorf("code %d, stderr %q, want %q", r.code, r.stderr, want)
	}
}

func TestRun_LimitsLossMessages(t *testing.T) {
	r := &runner{losses: make(chan string, 2*maxLossNotes)}
	for range 2 * maxLossNotes {
		r.observe(tasksched.Event{Kind: tasksched.EventExecutorEnded, Tasks: 1})
	}
	if got := len(r.losses); got != maxLossNotes {
		t.Errorf("%d lines, want %d", got, maxLossNotes)
	}
}

// Two tasks with the same slot would collide in mkdir.
func TestRun_SlotsAreUnique(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := runOn(t.Context(), t, newCluster(t, 2, 2), Options{
		Command: "mkdir {%} && test {%} -le 3 -a {%} = $PARALLEL_JOBSLOT && sleep 0.01 && rmdir {%}",
		Sources: lists(numbers(20)), Jobs: 3, Chdir: t.TempDir(),
	}, nil)
	if r.code != 0 || r.sum.Succeeded != 20 {
		t.Errorf("code %d, %v, stderr %q", r.code, r.err, r.stderr)
	}
}

func TestRun_Tag(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := runOn(t.Context(), t, newCluster(t, 1), Options{Command: `printf '1\n2'; echo 3 >&2; :`, Sources: lists([]string{"a,b"}), Colsep: ",", Tag: true}, nil)
	if r.stdout != "a b\t1\na b\t2" || r.stderr != "a b\t3\n" {
		t.Errorf("%v, stdout %q, stderr %q", r.err, r.stdout, r.stderr)
	}
}

func TestRun_DryRunNamesTheInputThatLacksAColumn(t *testing.T) {
	p, err := Options{Command: "sim --seed {2} --city {1}", Sources: lists([]string{"south,1", "north;1"}), Colsep: ","}.prepare()
	if err != nil {
		t.Fatal(err)
	}
	in, err := openInputs(p, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer in.close()
	var out strings.Builder
	if _, err := dryRun(t.Context(), p, in, &out); err == nil || !strings.Contains(err.Error(), "north;1") {
		t.Errorf("got the commands %q and the error %v, want an error about the second input", out.String(), err)
	}
}
