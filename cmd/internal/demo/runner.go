package demo

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"github.com/hearthd/hearth/cmd/internal/run"
	"github.com/hearthd/hearth/config"
)

// runner is the `hearth run` process that runs the word count. Each input on its stdin is the shell
// command of one task.
type runner struct {
	exe   string
	stdin io.WriteCloser
	// results is closed when the process has exited. err is then valid.
	results chan taskResult
	err     error
}

// taskResult is the output of one successful task.
type taskResult struct {
	number  int // position in the input, from 0
	attempt int // from 1
	counts  []byte
}

// startRunner starts `hearth run`, which gets SIGTERM when ctx is done. The caller must drain results.
func startRunner(ctx context.Context, tl *timeline, c *cluster, master string, cores int) (*runner, error) {
	cmd := exec.CommandContext(ctx, c.cfg.Exe, "run", "--name", appName, "--jobs", strconv.Itoa(cores),
		"--memory", fmt.Sprintf("%dm", executorMemoryMiB), "--private-dir", "--halt", "now,fail=1", "--null", "{}")
	env := map[string]string{config.EnvMasters: master, "PARALLEL_SHELL": "/bin/sh"}
	c.sec.env(env)
	cmd.Env = c.cfg.childEnv()
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, finishTimeout
	cmd.Stderr = tl
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("start hearth run: %w", err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("start hearth run: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start hearth run: %w", err)
	}
	// There is room for every task in flight, so the process never waits for a caller that is in submit.
	r := &runner{exe: c.cfg.Exe, stdin: stdin, results: make(chan taskResult, cores*backlogPerCore)}
	go func() {
		defer close(r.results)
		readResults(stdout, r.results)
		r.err = cmd.Wait()
	}()
	return r, nil
}

// submit adds a task that prints the counts of paths and then a line that identifies the task.
func (r *runner) submit(number int, paths []string) {
	words := []string{run.Quote(r.exe), "demo count --"}
	for _, path := range paths {
		words = append(words, run.Quote(path))
	}
	// A write fails only if the process has exited, which closes results.
	_, _ = fmt.Fprintf(r.stdin, "%s && echo task %d $HEARTH_TASK_ATTEMPT\x00", strings.Join(words, " "), number)
}

// readResults splits the output into tasks until EOF. hearth run does not interleave their lines.
func readResults(stdout io.Reader, results chan<- taskResult) {
	var res taskResult
	for in := bufio.NewReader(stdout); ; {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		if _, err := fmt.Sscanf(line, "task %d %d", &res.number, &res.attempt); err != nil {
			res.counts = append(res.counts, line...)
			continue
		}
		results <- res
		res = taskResult{}
	}
}
