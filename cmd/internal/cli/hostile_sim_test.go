//go:build linux

package cli

import (
	"bufio"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// hostile has every kind of unsafe text. subtle passes a check for ASCII controls.
const (
	subtle  = "x\u009b2J\u202e"
	hostile = subtle + "\x1b[2J\xff\r\nFORGED"
)

func wantSafe(t *testing.T, what, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if !utf8.ValidString(line) || strings.ContainsAny(line, "\x1b\u009b\u202e\r") || strings.HasPrefix(line, "FORGED") {
			t.Errorf("%s shows %.300q", what, line)
			return
		}
	}
}

// poison puts text into every string below v that can take it and stay valid, so it covers new fields.
func poison(v reflect.Value, text string, validate func() error) {
	try := func(next reflect.Value) {
		old := reflect.ValueOf(v.Interface())
		if v.Set(next); validate() != nil {
			v.Set(old)
		}
	}
	switch v.Kind() {
	case reflect.Pointer:
		poison(v.Elem(), text, validate)
	case reflect.Struct:
		for _, field := range v.Fields() {
			poison(field, text, validate)
		}
	case reflect.Slice:
		for i := range v.Len() {
			poison(v.Index(i), text, validate)
		}
	case reflect.String:
		try(reflect.ValueOf(v.String() + text).Convert(v.Type()))
	case reflect.Map:
		for _, m := range []any{map[string]string{text: "v"}, map[string]string{"k": text}, map[string]int{text: 1}} {
			if reflect.TypeOf(m).AssignableTo(v.Type()) {
				try(reflect.ValueOf(m))
			}
		}
	}
}

func poisoned[S interface{ Validate() error }](spec S) S {
	for _, text := range []string{strings.ToValidUTF8(hostile, ""), subtle} { // the Raft log takes only UTF-8
		poison(reflect.ValueOf(&spec), text, func() error { return spec.Validate() })
	}
	return spec
}

func TestOffer_RejectsHostileText(t *testing.T) {
	offer := poisoned(model.Offer{Hostname: "h", GRPCAddr: "h:1", Cores: 1, MemoryMiB: 1})
	offer.Fault, offer.Withdrawn = "", "" // the FSM checks them
	wantSafe(t, "a valid offer", fmt.Sprintf("%+v", offer))
}

// submitHostile submits work of each kind with hostile text in every field, and returns the IDs.
func submitHostile(t *testing.T, c *testcluster.Cluster) (ids []string) {
	t.Helper()
	job, spark := testcluster.Sleepers("job", 1), testcluster.Sleepers("spark", 1)
	job.Kind, job.Completions = model.KindBatch, 1
	job.Artifacts = []model.Artifact{{URL: "file:///absent", Name: "input", SHA256: strings.Repeat("0", 64)}}
	spark.Kind, spark.DriverAddr = model.KindSpark, "driver:1"
	spark.Spark = &model.SparkSpec{MainClass: "Main", Identity: "digest", UIURL: "http://driver/"}
	for _, spec := range []model.JobSpec{testcluster.Sleepers("service", 1), job, spark} {
		ids = append(ids, string(c.Submit(poisoned(spec))))
	}
	spec := model.JobSpec{
		Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Name:        "driver",
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sleep"}}},
	}
	resp, err := c.Client().SubmitJob(t.Context(), poisoned(spec))
	if err != nil {
		t.Fatal(err)
	}
	return append(ids, string(resp.Job))
}

// wantSafeRun runs a command that may fail, and checks its output.
func (s *simCLI) wantSafeRun(args ...string) {
	s.t.Helper()
	var out strings.Builder
	streams := s.s
	streams.Out, streams.Err = &out, &out
	execute(s.t.Context(), append(args, "--masters", s.addr), streams)
	wantSafe(s.t, fmt.Sprintf("hearth %q", args), out.String())
}

func (s *simCLI) wantSafeViews(m *testcluster.Master, ids []string) {
	s.t.Helper()
	time.Sleep(6 * time.Second)
	commands := strings.Split("status,status -o wide,worker list,worker list -o wide,"+
		"job list --all,job list --all -o wide,job list --state waiting,"+
		"queue list,usage,usage --by job,operator audit,operator audit -o wide,operator token list", ",")
	pages := strings.Fields("/ /workers /masters /jobs /jobs?state=all /jobs?state=waiting /queues /usage /usage?by=job /users /secrets " +
		"/metrics /json/ /v1/cluster /v1/jobs /v1/jobs?all=true /v1/workers")
	pages = append(pages, "/workers/"+string(s.c.Worker(0).ID()), "/jobs?name="+url.QueryEscape(subtle), "/v1/jobs/"+url.PathEscape(hostile))
	for _, id := range ids {
		commands = append(commands, "job show "+id, "job show -o wide "+id, "why "+id)
		pages = append(pages, "/jobs/"+id, "/v1/jobs/"+id, "/v1/jobs/"+id+"/why")
	}
	for _, line := range commands {
		wantSafe(s.t, "hearth "+line, s.run(strings.Fields(line)...)+s.run(strings.Fields(line+" -o json")...))
	}
	for _, path := range pages {
		body := s.httpGet(m, path)
		if strings.HasPrefix(body, "<!doctype") { // a newline is only a space there
			body = strings.ReplaceAll(body, "\nFORGED", "")
		}
		wantSafe(s.t, path, body)
	}
}

func TestSimHostileText_ReachesNoView(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkerOn("w1", workerd.Config{Cores: 8, MemoryMiB: 8192})
		ids := submitHostile(t, c)
		for _, text := range []string{hostile, subtle} {
			for _, line := range []string{
				"job show", "why", "kill", "logs", "worker drain", "queue set", "queue set q --users", "operator token create --role viewer --user",
			} {
				s.wantSafeRun(append(strings.Fields(line), text)...)
			}
			s.wantSafeRun("settings", "set", "user."+text+".cores=1")
			c.Client().KillJob(t.Context(), model.JobID(text), "") // an audited denial
		}
		s.wantSafeViews(m, ids)
		s.run("worker", "drain", string(c.Worker(0).ID()), "--reason", hostile)
		for _, id := range ids {
			s.wantSafeRun("kill", id, "--reason", hostile)
			s.wantSafeRun("wait", id)
		}
		s.wantSafeViews(m, ids)
		if got, want := runJSON[api.JobView](s, "job", "show", ids[0]).Reason, `x\u009b2J\u202e\x1b[2J`; !strings.Contains(got, want) {
			t.Errorf("got reason %q, want %q in it", got, want)
		}
	})
}

// openTerminal returns both ends of a pseudoterminal.
func openTerminal(t *testing.T) (screen, terminal *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudoterminals: %v", err)
	}
	unlockErr := unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0)
	n, numberErr := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err := errors.Join(unlockErr, numberErr, err); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		terminal.Close()
		screen.Close()
	})
	return screen, terminal
}

func TestSimHostileText_LogsAreRawOnlyWhenPiped(t *testing.T) {
	screen, terminal := openTerminal(t)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m, dir := c.Settled(20*time.Second), t.TempDir()
		s := newSimCLI(t, c, m)
		c.StartWorkerOn("w1", workerd.Config{WorkDir: dir, Cores: 1, MemoryMiB: 1024})
		ref := c.Running(c.Submit(testcluster.Sleepers("service", 1)), 1, 20*time.Second)[0].String()
		const output, escaped = subtle + "\x1b\xff\n", `x\u009b2J\u202e\x1b\xff`
		if err := os.WriteFile(filepath.Join(dir, ref, "stdout"), []byte(output), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := s.run("logs", "--stdout", ref); got != output {
			t.Fatalf("a pipe got %q, want %q", got, output)
		}
		s.s.Out, s.s.Err = terminal, terminal
		execute(t.Context(), []string{"logs", "--stdout", ref, "--masters", s.addr}, s.s)
		shown, _ := bufio.NewReader(screen).ReadString('\n')
		for what, got := range map[string]string{"a terminal": shown, "the page": s.httpGet(m, "/logs/"+ref+"/stdout")} {
			if !strings.Contains(got, escaped) {
				t.Errorf("%s got %q, want %q in it", what, got, escaped)
			}
		}
	})
}
