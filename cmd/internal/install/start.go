package install

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	pollInterval = 100 * time.Millisecond
	// startTimeout bounds the start of a daemon, and then the time to join the cluster.
	startTimeout = 90 * time.Second
)

func unit(role tlsconf.Role) string { return "hearth-" + string(role) }

func (l Layout) logFile(role tlsconf.Role) string {
	return filepath.Join(l.logDir, string(role)+".log")
}

// logCommand returns the command that prints the end of a daemon's log.
func (l Layout) logCommand(role tlsconf.Role) []string {
	if l.systemd {
		return []string{"journalctl", "-n", "10", "-o", "cat", "-u", unit(role)}
	}
	return []string{"tail", l.logFile(role)}
}

// daemonFlags matches the units in deploy.
func (l Layout) daemonFlags(role tlsconf.Role) []string {
	return []string{"--config", l.configFile(role), "--data-dir", l.dataDir(role)}
}

// endpointsFile is written by a daemon each time that it starts.
func (l Layout) endpointsFile(role tlsconf.Role) string {
	if role == tlsconf.RoleMaster {
		return filepath.Join(l.dataDir(role), localcluster.ListeningFile)
	}
	return filepath.Join(l.dataDir(role), localcluster.ReadyFile)
}

// running returns the addresses of a daemon, if it has opened its ports.
func (in *installer) running(role tlsconf.Role) (e localcluster.Endpoints, ok bool) {
	err := localcluster.ReadJSON(in.Layout.endpointsFile(role), &e)
	return e, err == nil && slices.Contains(proc.Cmdline(e.PID), in.Layout.configFile(role))
}

// unapplied reports whether a file is newer than its daemon. An earlier run may have written it, and then
// stopped because of --no-start or an interruption.
func (in *installer) unapplied(f file) bool {
	if f.action != unchanged {
		return f.action == replace
	}
	written, err := os.Stat(in.Layout.path(f.name))
	if err != nil {
		return false
	}
	started, err := os.Stat(in.Layout.endpointsFile(f.role))
	return err == nil && written.ModTime().After(started.ModTime())
}

func command(ctx context.Context, argv ...string) (string, error) {
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, text)
	}
	return text, err
}

// start starts a daemon unless it runs. It never restarts a master, which could cost the quorum.
func (in *installer) start(ctx context.Context, role tlsconf.Role) error {
	self, err := os.Executable()
	if err != nil || in.NoStart {
		return err
	}
	e, running := in.running(role)
	// Daemons reload their other files.
	changed := slices.ContainsFunc(in.files, func(f file) bool {
		readAtStart := f.isConfig() || f.name == sparkSecretFile
		return f.role == role && readAtStart && in.unapplied(f)
	})
	switch topic := string(role); {
	case !running:
		in.report("start", topic, "for its log, run %s", strings.Join(in.Layout.logCommand(role), " "))
		if !in.DryRun {
			return in.launch(ctx, self, role)
		}
	case !changed:
		in.ok(topic, "is running as process %d", e.PID)
	case role == tlsconf.RoleWorker:
		in.report("reload", topic, "its executors keep running")
		if !in.DryRun {
			_, err = command(ctx, append([]string{self, "worker", "restart"}, in.Layout.daemonFlags(role)...)...)
		}
	case in.Layout.systemd:
		in.warn(topic, "has new settings: on one master at a time, run systemctl restart %s", unit(role))
	default:
		in.warn(topic, "has new settings: on one master at a time, run kill %d and then hearth cluster install", e.PID)
	}
	return err
}

// launch starts a daemon and waits until it has opened its ports.
func (in *installer) launch(ctx context.Context, self string, role tlsconf.Role) (err error) {
	var alive func() bool
	if in.Layout.systemd {
		_, err = command(ctx, "systemctl", "enable", "--now", unit(role))
		alive = func() bool { _, err := command(ctx, "systemctl", "is-active", unit(role)); return err == nil }
	} else {
		alive, err = in.detach(ctx, self, role)
	}
	for deadline := time.Now().Add(startTimeout); err == nil; err = retry.Sleep(ctx, pollInterval) {
		if _, ok := in.running(role); ok {
			return nil
		}
		if !alive() || time.Now().After(deadline) {
			return in.withLog(ctx, role, errors.New("has not started"))
		}
	}
	return fmt.Errorf("start the %s: %w", role, err)
}

func (in *installer) withLog(ctx context.Context, role tlsconf.Role, err error) error {
	tail, _ := command(ctx, in.Layout.logCommand(role)...) // its output explains a failure
	return fmt.Errorf("the %s %w; its log ends with:\n%s", role, err, tail)
}

// detach starts a daemon that outlives this process and its terminal.
func (in *installer) detach(ctx context.Context, self string, role tlsconf.Role) (alive func() bool, err error) {
	if err := datadir.Prepare(in.Layout.logDir); err != nil {
		return nil, err
	}
	log, err := os.OpenFile(in.Layout.logFile(role), os.O_WRONLY|os.O_CREATE|os.O_APPEND, datadir.FileMode)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	args := append([]string{string(role)}, in.Layout.daemonFlags(role)...)
	cmd := exec.CommandContext(context.WithoutCancel(ctx), self, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", in.daemonEnv, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: in.Layout.account(role)}
	return func() bool {
		stat, err := proc.ReadStat(cmd.Process.Pid)
		return err == nil && !stat.Dead()
	}, cmd.Start()
}

// awaitCluster waits until the daemons have joined, unless a master is missing: hosts are installed in any order.
func (in *installer) awaitCluster(ctx context.Context) error {
	missing := slices.DeleteFunc(in.otherMasters(), func(host string) bool {
		dialer := net.Dialer{Timeout: probeTimeout}
		conn, err := dialer.DialContext(ctx, "tcp", hostPort(host, config.DefaultMasterGRPCPort))
		return err == nil && conn.Close() == nil
	})
	deadline := time.Now().Add(startTimeout)
	for _, role := range in.roles {
		for err := in.joined(ctx, role); err != nil; err = in.joined(ctx, role) {
			if len(missing) > 0 {
				in.report("done", "cluster", "waiting for %s: install there too or, if you have, open the firewall",
					strings.Join(missing, " and "))
				return ctx.Err()
			}
			if time.Now().After(deadline) {
				problem := fmt.Errorf("runs, but has not joined (%w): allow TCP and UDP between the hosts", err)
				return in.withLog(ctx, role, problem)
			}
			if err := retry.Sleep(ctx, pollInterval); err != nil {
				return err
			}
		}
	}
	in.report("done", "cluster", "this host has joined %s", in.Bundle.Name)
	return nil
}

// joined returns nil once a daemon is ready.
func (in *installer) joined(ctx context.Context, role tlsconf.Role) error {
	e, ok := in.running(role)
	if !ok {
		return errors.New("it has exited")
	}
	_, err := in.get(ctx, e.HTTP, "/readyz")
	return err
}
