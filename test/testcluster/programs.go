//go:build linux

package testcluster

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// program is the body of a simulated process.
type program func(term, kill <-chan struct{}) supervisor.Exit

// executorProgram is the command that workers run for a driver's executors.
const executorProgram = "hearth-executor"

// Sleepers returns a spec for n executors that run until killed.
func Sleepers(name string, n int) model.JobSpec {
	return model.JobSpec{
		Name: name, Kind: model.KindService, Executors: n,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sleep", "forever"}}},
	}
}

// programs maps commands to simulated processes:
//
//	sleep forever | SECONDS   exits 0 after that time, or dies on SIGTERM
//	chatty SECONDS            is a sleep that prints "started" and "done"
//	polite                    exits 0 on SIGTERM
//	lingering SECONDS         dies that long after SIGTERM
//	deaf | /deaf/bin/java     ignores SIGTERM
//	undead SECONDS            survives SIGKILL for that long, as in uninterruptible sleep
//	fail CODE                 exits immediately
//	brittle HOST SECONDS      exits 1 after that time on HOST (* for any); sleeps elsewhere
//	missing [HOST]            is not found on HOST, or on any host
//	hearth-executor           is a real executor, but exits 52 immediately if SIM_CRASH=1
//
// Anything else is a "sleep forever".
func programs(host func() *simnet.Host, history *observations, log hclog.Logger) func(supervisor.StartRequest) program {
	return func(req supervisor.StartRequest) program {
		switch {
		case req.Argv[0] == "sleep" && len(req.Argv) == 2:
			if n, err := strconv.Atoi(req.Argv[1]); err == nil {
				return sleeper(time.Duration(n) * time.Second)
			}
		case req.Argv[0] == "chatty" && len(req.Argv) == 2:
			if n, err := strconv.Atoi(req.Argv[1]); err == nil {
				return chatty(req, sleeper(time.Duration(n)*time.Second))
			}
		case req.Argv[0] == "polite":
			return func(term, kill <-chan struct{}) supervisor.Exit {
				select {
				case <-term:
					return supervisor.Exit{}
				case <-kill:
					return bySignal(syscall.SIGKILL)
				}
			}
		case req.Argv[0] == "lingering" && len(req.Argv) == 2:
			if n, err := strconv.Atoi(req.Argv[1]); err == nil {
				return lingering(time.Duration(n) * time.Second)
			}
		case req.Argv[0] == "deaf", req.Argv[0] == "/deaf/bin/java":
			return func(_, kill <-chan struct{}) supervisor.Exit {
				<-kill
				return bySignal(syscall.SIGKILL)
			}
		case req.Argv[0] == "undead" && len(req.Argv) == 2:
			if n, err := strconv.Atoi(req.Argv[1]); err == nil {
				return func(_, kill <-chan struct{}) supervisor.Exit {
					<-kill
					time.Sleep(time.Duration(n) * time.Second)
					return bySignal(syscall.SIGKILL)
				}
			}
		case req.Argv[0] == "brittle" && len(req.Argv) == 3 && (req.Argv[1] == "*" || req.Argv[1] == host().Name()):
			if n, err := strconv.Atoi(req.Argv[2]); err == nil {
				return failing(sleeper(time.Duration(n) * time.Second))
			}
		case req.Argv[0] == "fail" && len(req.Argv) == 2:
			if n, err := strconv.Atoi(req.Argv[1]); err == nil {
				return func(_, _ <-chan struct{}) supervisor.Exit { return supervisor.Exit{Code: n} }
			}
		case filepath.Base(req.Argv[0]) == executorProgram && slices.Contains(req.Env, "SIM_CRASH=1"):
			return func(_, _ <-chan struct{}) supervisor.Exit { return supervisor.Exit{Code: 52} }
		case filepath.Base(req.Argv[0]) == executorProgram:
			return executorOf(req, host(), history, log)
		}
		return sleeper(0)
	}
}

// missing reports whether argv fails with command not found on host.
func missing(host string, argv []string) bool {
	return argv[0] == "missing" && (len(argv) == 1 || argv[1] == host)
}

// failing turns a clean exit into exit code 1.
func failing(run program) program {
	return func(term, kill <-chan struct{}) supervisor.Exit {
		x := run(term, kill)
		if x == (supervisor.Exit{}) {
			x.Code = 1
		}
		return x
	}
}

// lingering takes d to handle SIGTERM.
func lingering(d time.Duration) program {
	return func(term, kill <-chan struct{}) supervisor.Exit {
		x := sleeper(0)(term, kill)
		if x == bySignal(syscall.SIGTERM) && sleeper(d)(nil, kill) != (supervisor.Exit{}) {
			return bySignal(syscall.SIGKILL)
		}
		return x
	}
}

func bySignal(sig syscall.Signal) supervisor.Exit { return supervisor.Exit{Code: -1, Signal: int(sig)} }

// sleeper runs for d, or forever if d is 0.
func sleeper(d time.Duration) program {
	return func(term, kill <-chan struct{}) supervisor.Exit {
		var end <-chan time.Time
		if d > 0 {
			t := time.NewTimer(d)
			defer t.Stop()
			end = t.C
		}
		select {
		case <-end:
			return supervisor.Exit{}
		case <-term:
			return bySignal(syscall.SIGTERM)
		case <-kill:
			return bySignal(syscall.SIGKILL)
		}
	}
}

// executorOf runs a real executor in the bubble. Its tasks are real processes, and virtual time
// does not advance while they run.
func executorOf(req supervisor.StartRequest, host *simnet.Host, history *observations, log hclog.Logger) program {
	env := make(map[string]string)
	for _, kv := range req.Env {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	return func(term, kill <-chan struct{}) supervisor.Exit {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		cfg, err := executorConfig(env, req.Dir)
		if err != nil {
			log.Error("executor not started", "err", err)
			return supervisor.Exit{Code: 1}
		}
		cfg.Env, cfg.Logger = req.Env, log
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			history.dialled(host.Name())
			return host.Dial(ctx, addr)
		}
		ended := make(chan error, 1)
		go func() { ended <- executor.Run(ctx, cfg) }()
		exit := func(err error) supervisor.Exit {
			if err != nil {
				log.Warn("executor ended", "executor", req.Key, "err", err)
				return supervisor.Exit{Code: 1}
			}
			return supervisor.Exit{}
		}
		select {
		case err := <-ended:
			return exit(err)
		case <-term:
			cancel()
			return exit(<-ended)
		case <-kill:
			cancel()
			<-ended //nolint:errcheck // a killed process reports no error
			return bySignal(syscall.SIGKILL)
		}
	}
}

func executorConfig(env map[string]string, dir string) (executor.Config, error) {
	cores, err := strconv.Atoi(env[launcher.EnvCores])
	if err != nil {
		return executor.Config{}, err
	}
	id, err := strconv.Atoi(env[supervisor.EnvExecutorID])
	if err != nil {
		return executor.Config{}, err
	}
	secret, err := os.ReadFile(env[launcher.EnvSecretFile])
	if err != nil {
		return executor.Config{}, err
	}
	return executor.Config{
		App: model.JobID(env[supervisor.EnvAppID]), Executor: model.ExecutorID(id), //nolint:gosec // an id
		DriverAddr: env[launcher.EnvDriverAddr], Secret: model.Secret(strings.TrimSpace(string(secret))), Cores: cores,
		Worker: model.WorkerID(env[supervisor.EnvWorkerID]), Host: "simulated", WorkDir: dir,
		TLS: tlsconf.Pinned(env[launcher.EnvDriverCert]),
	}, nil
}

// chatty prints "started" on stdout, runs p, and prints "done". The other programs have no log files.
func chatty(req supervisor.StartRequest, p program) program {
	_ = os.WriteFile(req.Stderr, nil, 0o600) // a test notices the missing log
	_ = os.WriteFile(req.Stdout, []byte("started\n"), 0o600)
	return func(term, kill <-chan struct{}) supervisor.Exit {
		exit := p(term, kill)
		_ = os.WriteFile(req.Stdout, []byte("started\ndone\n"), 0o600)
		return exit
	}
}
