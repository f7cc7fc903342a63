//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/executor/taskapp"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// driverMain replaces the tests when driverVariable is set to "MASTERS|COUNT|NAME". It runs COUNT
// drivers with one executor each, prints a line per ready executor, and exits when stdin closes.
func driverMain(how string) int {
	parts := strings.Split(how, "|")
	count, err := strconv.Atoi(parts[1])
	if err != nil {
		return 2
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ended := make(chan error, count)
	for n := range count {
		go func() { ended <- runDriver(ctx, parts[0], fmt.Sprintf("%s-%d", parts[2], n)) }()
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // wait for EOF
		cancel()
	}()
	for range count {
		if err := <-ended; err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	return 0
}

// newDriverClient reads its credentials from the same variables as the CLI.
func newDriverClient(masters, name string) (*client.Client, error) {
	conf := client.Config{Masters: strings.Split(masters, ","), Principal: name}
	if dir := os.Getenv(config.EnvTLSDir); dir != "" {
		var files tlsconf.Files
		files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: dir}.Paths()
		source, err := tlsconf.Load(files)
		if err != nil {
			return nil, err
		}
		conf.TLS = source.Client()
	}
	if path := os.Getenv(config.EnvTokenFile); path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		conf.Token = model.Secret(strings.TrimSpace(string(text)))
	}
	return client.New(conf)
}

func runDriver(ctx context.Context, masters, name string) error {
	c, err := newDriverClient(masters, name)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	d, err := taskapp.New(taskapp.Config{
		Client: c,
		Spec: model.JobSpec{
			Name: name, CoresMax: 1, Executors: 1,
			Profile: model.Profile{Cores: 1, MemoryMiB: 256},
		},
		Observer: func(e tasksched.Event) {
			if e.Kind == tasksched.EventExecutorReady {
				_, _ = fmt.Fprintln(os.Stdout, "ready", e.App) // the test may be gone
			}
		},
	})
	if err != nil {
		return err
	}
	return d.Run(ctx)
}

// DriverProcess is a child process running driverMain.
type DriverProcess struct {
	cmd   *exec.Cmd
	stdin io.Closer
	Apps  []model.JobID
}

// StartDrivers starts a process and returns when each of its drivers has its
// executor.
func (c *Cluster) StartDrivers(t *testing.T, name string, count int) *DriverProcess {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := &DriverProcess{cmd: exec.Command(self)}
	p.cmd.Env = CleanEnv(append(c.Access.Env, fmt.Sprintf("%s=%s|%d|%s", driverVariable, c.MasterList, count, name))...)
	p.cmd.Stderr = os.Stderr
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Kill() })
	lines := make(chan string)
	go func() {
		defer close(lines)
		for sc := bufio.NewScanner(out); sc.Scan(); {
			lines <- sc.Text()
		}
	}()
	deadline := time.NewTimer(SettleWithin)
	defer deadline.Stop()
	for len(p.Apps) < count {
		select {
		case line, ok := <-lines:
			if !ok {
				t.Fatalf("the driver process %s ended with %d of %d executors", name, len(p.Apps), count)
			}
			p.Apps = append(p.Apps, model.JobID(strings.TrimPrefix(line, "ready ")))
		case <-deadline.C:
			p.Kill()
			for range lines { // wait for the reader to exit
			}
			t.Fatalf("the driver process %s has %d of %d executors", name, len(p.Apps), count)
		}
	}
	go func() {
		for range lines { // ignore later executors
		}
	}()
	return p
}

// Kill sends SIGKILL and reaps the process. It is idempotent.
func (p *DriverProcess) Kill() {
	if p.cmd.ProcessState != nil {
		return
	}
	_ = p.cmd.Process.Kill() // it may be gone
	_ = p.cmd.Wait()         // killed
}

// LocalDriver is an in-process driver with one executor.
type LocalDriver struct {
	*taskapp.Driver
	events chan tasksched.Event
}

// LocalDriver starts a task application with one executor in the test process.
func (c *Cluster) LocalDriver(t *testing.T, name string) *LocalDriver {
	t.Helper()
	d := &LocalDriver{events: make(chan tasksched.Event, 1024)}
	var err error
	d.Driver, err = taskapp.New(taskapp.Config{
		Client:   c.Client,
		Spec:     model.JobSpec{Name: name, CoresMax: 1, Executors: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 256}},
		Observer: func(e tasksched.Event) { d.events <- e },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- d.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return d
}

// Next waits for an event of the given kind.
func (d *LocalDriver) Next(t *testing.T, kind tasksched.EventKind, within time.Duration) tasksched.Event {
	t.Helper()
	deadline := time.NewTimer(within)
	defer deadline.Stop()
	for {
		select {
		case e := <-d.events:
			if e.Kind == kind {
				return e
			}
		case <-deadline.C:
			t.Fatalf("no event %s within %s", kind, within)
		}
	}
}

// ProcessCredentials returns a process's environment and the path of a copy of its secret file.
func ProcessCredentials(t *testing.T, pid int, dir string) (env []string, secret string) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		t.Fatal(err)
	}
	for kv := range strings.SplitSeq(strings.TrimRight(string(text), "\x00"), "\x00") {
		if path, ok := strings.CutPrefix(kv, "HEARTH_SECRET_FILE="); ok {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			secret = filepath.Join(dir, "secret")
			if err := os.WriteFile(secret, data, 0o600); err != nil {
				t.Fatal(err)
			}
			continue
		}
		env = append(env, kv)
	}
	return env, secret
}
