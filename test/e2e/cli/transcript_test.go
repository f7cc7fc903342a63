//go:build e2e

package cli

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// TestCLI_Transcripts runs each testscript file in testdata/transcripts against
// a new cluster of three masters and one worker. Values that vary between runs
// are replaced by upper-case placeholders; see masked.
//
// UPDATE=1 rewrites the expected output.
//
// Scripts can use these additional commands:
//
//	hearth ARGS         run the CLI against all masters
//	standby ARGS        run the CLI against one standby
//	await APP STATE N   wait until APP is in STATE with N running executors
//	kill-leader         kill the leader and wait for the failover
//	await-worker STATE  wait until the worker is in STATE
//
// $APP is the last application ID printed, and $WORKER_DIR is the worker's
// data directory.
func TestCLI_Transcripts(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("testdata", "transcripts", "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			c := e2e.NewCluster(t, e2e.Size{Workers: 1})
			s := &transcript{c: c, mask: newMask(t)}
			// The script is a parallel subtest: it runs once this function has
			// returned, and before the clean-up of the cluster.
			testscript.Run(t, testscript.Params{
				Files:         []string{file},
				UpdateScripts: os.Getenv("UPDATE") != "",
				Setup: func(env *testscript.Env) error {
					env.Setenv("WORKER_DIR", c.DataDir(c.Workers[0]))
					return nil
				},
				Cmds: map[string]func(*testscript.TestScript, bool, []string){
					"hearth": s.hearth, "standby": s.standby, "await": s.await,
					"kill-leader": s.killLeader, "await-worker": s.awaitWorker,
				},
			})
		})
	}
}

// transcript is one run of a script.
type transcript struct {
	c    *e2e.Cluster
	mask []masking
}

// scriptTB lets the harness fail a script.
type scriptTB struct {
	testing.TB
	ts *testscript.TestScript
}

func (t scriptTB) Helper() {}

func (t scriptTB) Logf(format string, args ...any) { t.ts.Logf(format, args...) }

func (t scriptTB) Errorf(format string, args ...any) { t.ts.Fatalf(format, args...) }

func (t scriptTB) Fatalf(format string, args ...any) { t.ts.Fatalf(format, args...) }

func (t scriptTB) Error(args ...any) { t.ts.Fatalf("%s", fmt.Sprintln(args...)) }

func (t scriptTB) Fatal(args ...any) { t.ts.Fatalf("%s", fmt.Sprintln(args...)) }

func (s *transcript) hearth(ts *testscript.TestScript, neg bool, args []string) {
	s.finish(ts, neg, s.c.Run(scriptTB{ts: ts}, args...))
}

func (s *transcript) standby(ts *testscript.TestScript, neg bool, args []string) {
	t := scriptTB{ts: ts}
	s.finish(ts, neg, s.c.Via(t, s.c.Standbys(t)[0], args...))
}

var onlyID = regexp.MustCompile(`^app-\d{14}-\d{4}\n$`)

func (s *transcript) finish(ts *testscript.TestScript, neg bool, r e2e.Result) {
	if onlyID.MatchString(r.Stdout) {
		ts.Setenv("APP", strings.TrimSpace(r.Stdout))
	}
	fmt.Fprint(ts.Stdout(), masked(s.mask, r.Stdout))
	fmt.Fprint(ts.Stderr(), masked(s.mask, r.Stderr))
	if neg {
		fmt.Fprintf(ts.Stderr(), "exit code %d\n", r.Code)
	}
	if (r.Code != 0) != neg {
		ts.Fatalf("exit code %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
}

func (s *transcript) await(ts *testscript.TestScript, _ bool, args []string) {
	count := -1
	if len(args) == 3 {
		count, _ = strconv.Atoi(args[2]) // checked below
	}
	if count < 0 {
		ts.Fatalf("usage: await APP STATE RUNNING")
	}
	t := scriptTB{ts: ts}
	e2e.Eventually(t, e2e.SettleWithin, strings.Join(args, " "), func() string {
		v := s.c.Describe(t, model.JobID(args[0]))
		if string(v.State) != args[1] || len(e2e.RunningExecutors(v)) != count || count == 0 && len(e2e.LiveExecutors(v)) > 0 {
			return fmt.Sprintf("it is %s with %d executors running, %d live", v.State, len(e2e.RunningExecutors(v)), len(e2e.LiveExecutors(v)))
		}
		return ""
	})
}

func (s *transcript) killLeader(ts *testscript.TestScript, _ bool, _ []string) {
	t := scriptTB{ts: ts}
	old := s.c.Leader(t)
	old.Proc.Kill9(t)
	e2e.Eventually(t, e2e.LeaderWithin, "the failover completes", func() string {
		for _, m := range s.c.Status(t).Masters {
			if string(m.ID) == old.ID && m.Alive {
				return "the killed master is reported alive"
			}
		}
		if now := s.c.Leader(t); now == old {
			return "the killed master is reported as leader"
		}
		return ""
	})
}

func (s *transcript) awaitWorker(ts *testscript.TestScript, _ bool, args []string) {
	t := scriptTB{ts: ts}
	e2e.Eventually(t, e2e.SettleWithin, "the worker is "+args[0], func() string {
		w, ok := e2e.FindWorker(s.c.Status(t), s.c.Workers[0].ID)
		if !ok || string(w.State) != args[0] {
			return fmt.Sprintf("it is %s", w.State)
		}
		return ""
	})
}

// masking replaces a value that varies between runs.
type masking struct {
	pattern *regexp.Regexp
	by      string
}

func newMask(t *testing.T) []masking {
	t.Helper()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	who, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if e2e.Secure() {
		who.Username = "first-operator" // the token's principal overrides the OS user
	}
	var out []masking
	for _, m := range [][2]string{
		{`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`, "TIME"},
		{`\bapp-\d{14}-`, "app-TIME-"},
		{`\bworker-\d{14}-[0-9a-f]+\b`, "WORKER"},
		{`\bmaster-[0-9a-f]{12}\b`, "MASTER"},
		{` master-\d\b`, " NAME"}, // any of them may lead
		{`127\.0\.0\.1:\d+`, "ADDRESS"},
		{`(?m)^Access .*$`, "Access  HOW"}, // differs between secure and insecure runs
		{`[\d.]+ (core|GiB)-seconds`, "N $1-seconds"},
		{`[\d.]+ seconds, \d+%`, "N seconds, N%"},
		{`mean memory \d\S* (.*) allocated \d\S*`, "mean memory N $1 allocated N"},
		{`peak memory \d.* in the largest process.*`, "peak memory N"}, // only a job with a sample has a peak of its own
		{`\b\d+(\.\d+)?(µs|ms|s)\b`, "DURATION"},
		{`(?m)\b` + regexp.QuoteMeta(host) + `\b`, "HOST"},
		{`\b` + regexp.QuoteMeta(who.Username) + `\b`, "USER"},
		{` {2,}`, "  "}, // column widths depend on the masked values
		{`(?m) +$`, ""},
		// What is used varies, and is absent or a dash until the first sample.
		{`(?m)^((?:RESOURCE|cores|memory)(?:  \S+){3})  \S+$`, "$1"},
		{`(?m)^(\d+  \S+  worker-1)  (?:\S+/)?(\S+)  (?:\S+/)?(\S+)`, "$1  $2  $3"},
		{`used now  \S+ (.*), \S+ (.*), \S+ (.*)\n(  \(.*\)\n)?`, "used now  N $1, N $2, N $3\n"},
		{`(?m)^(WORKER  .*  \d+/\d+  \S+)  \S+  \S+$`, "$1  N  N"},
	} {
		out = append(out, masking{regexp.MustCompile(m[0]), m[1]})
	}
	const wrapped = `.*\n(  .*\n)*` // the rest of an item that needs attention
	if e2e.Secure() {               // the test's workers rightly raise this alarm, a few seconds after they start
		out = append(out,
			masking{regexp.MustCompile(`- ALARM .* SHARED_ACCOUNT: ` + wrapped), ""},
			masking{regexp.MustCompile(`is degraded: users' jobs share one Unix account\.`), "is healthy."},
			masking{regexp.MustCompile(`;\s+users'\s+jobs\s+share\s+one\s+Unix\s+account\.`), "."})
	}
	// The machine's disk may be nearly full.
	out = append(out, masking{regexp.MustCompile(`- SCRATCH_LOW ` + wrapped), ""},
		masking{regexp.MustCompile(`Needs attention:\n\n`), "Nothing needs attention.\n\n"})
	return out
}

// masked applies mask and sorts adjacent master rows, whose order depends on random IDs.
func masked(mask []masking, text string) string {
	for _, m := range mask {
		text = m.pattern.ReplaceAllString(text, m.by)
	}
	lines := strings.SplitAfter(text, "\n")
	for i := 0; i < len(lines); i++ {
		j := i
		for j < len(lines) && strings.HasPrefix(lines[j], "MASTER  ") && !strings.Contains(lines[j], "ROLE") {
			j++
		}
		slices.Sort(lines[i:j])
		i = max(i, j-1)
	}
	return strings.Join(lines, "")
}

func TestHarness_TranscriptMasking(t *testing.T) {
	in := "MASTER               NAME      ROLE     HTTP\n" +
		"master-86357917056b  master-1  standby  127.0.0.1:43977\n" +
		"master-269b0a1600d7  master-2  leader   127.0.0.1:1\n" +
		"ended       2026-11-30T11:54:09Z (3s ago)\n" +
		"cores     4      1          3      0.0\n" +
		"0         RUNNING  worker-1  0.0/1  1m/512m\n"
	want := "MASTER  NAME  ROLE  HTTP\n" +
		"MASTER  NAME  leader  ADDRESS\n" +
		"MASTER  NAME  standby  ADDRESS\n" +
		"ended  TIME (DURATION ago)\n" +
		"cores  4  1  3\n" +
		"0  RUNNING  worker-1  1  512m\n"
	if got := masked(newMask(t), in); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
