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
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/jsonfile"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/membership"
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
		return filepath.Join(l.dataDir(role), endpointfile.Listening)
	}
	return filepath.Join(l.dataDir(role), endpointfile.Ready)
}

// running returns the addresses of a daemon, if it has opened its ports.
func (in *installer) running(role tlsconf.Role) (e endpointfile.Endpoints, ok bool) {
	err := jsonfile.Read(in.Layout.endpointsFile(role), &e)
	return e, err == nil && slices.Contains(proc.Cmdline(e.PID), in.Layout.configFile(role))
}

// unapplied reports whether a file is newer than its daemon. The operator may have edited it, or an earlier run may
// have written it, and then stopped because of --no-start or an interruption.
func (in *installer) unapplied(f file) bool { return f.action == replace || in.newerThanDaemon(f) }

func (in *installer) newerThanDaemon(f file) bool {
	written, err := os.Stat(in.Layout.path(f.name))
	return err == nil && in.startedBefore(f.role, written.ModTime())
}

func (in *installer) startedBefore(role tlsconf.Role, t time.Time) bool {
	started, err := os.Stat(in.Layout.endpointsFile(role))
	return err == nil && started.ModTime().Before(t)
}

// hasNewUV reports whether uv has changed since the worker looked for it at its start. It uses the ctime, because
// installers preserve the modification time.
func (in *installer) hasNewUV() bool {
	var st unix.Stat_t
	err := unix.Stat(in.worker.Worker.Python.UV, &st)
	return err == nil && in.startedBefore(tlsconf.RoleWorker, time.Unix(st.Ctim.Unix()))
}

// currentDaemons returns record.Current. It must run before the files are written.
func (in *installer) currentDaemons() map[tlsconf.Role]time.Time {
	current := map[tlsconf.Role]time.Time{}
	for _, role := range in.roles {
		started, err := os.Stat(in.Layout.endpointsFile(role))
		if err != nil {
			continue
		}
		wasCurrent := in.previous.Current[role].Equal(started.ModTime())
		differs := func(f file) bool {
			switch {
			case f.role != role || !f.readAtStart():
				return false
			case f.action == replace && !f.onlyMasters:
				return true
			}
			applied := wasCurrent && !f.changedByHand
			return !applied && in.newerThanDaemon(f)
		}
		if !slices.ContainsFunc(in.files, differs) {
			current[role] = started.ModTime().UTC()
		}
	}
	return current
}

// currentToRecord omits the daemons that are current simply because they have started after their files were written.
// The next run can see that itself, and recording it would make a run with nothing to do change the record.
func (in *installer) currentToRecord() map[tlsconf.Role]time.Time {
	current := map[tlsconf.Role]time.Time{}
	for role, started := range in.current {
		if in.hasUnappliedFiles(role) {
			current[role] = started
		}
	}
	return current
}

// hasUnappliedFiles reports whether a file that the daemon reads at its start has changed since then.
func (in *installer) hasUnappliedFiles(role tlsconf.Role) bool {
	changed := func(f file) bool { return f.role == role && f.readAtStart() && in.unapplied(f) }
	return slices.ContainsFunc(in.files, changed)
}

// needsRestart reports whether a running daemon has an old binary or old settings. A member of the cluster learns the
// masters from gossip, so only a daemon that has yet to join needs a new list of them.
func (in *installer) needsRestart(ctx context.Context, role tlsconf.Role, pid int) bool {
	if role == tlsconf.RoleWorker && in.hasNewUV() {
		return true
	}
	// The override file counts even if its settings are the same, because it may name files that have changed.
	if runsOldBinary(pid) || in.newerThanDaemon(file{name: overrideFile(role), role: role}) {
		return true
	}
	if !in.hasUnappliedFiles(role) {
		return false
	}
	if _, ok := in.current[role]; !ok {
		return true
	}
	if role == tlsconf.RoleWorker {
		return in.joined(ctx, role) != nil
	}
	return !in.hasJoined(pid)
}

// restartCost returns the end of a sentence that asks for a master's restart.
func (in *installer) restartCost() string {
	if len(in.Bundle.Masters) > 2 {
		return ""
	}
	return "; with fewer than three masters, that pauses the cluster until this one is back"
}

func command(ctx context.Context, argv ...string) (string, error) {
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, text)
	}
	return text, err
}

// start starts a daemon unless it runs. It restarts a master only on request, because that could cost the quorum.
func (in *installer) start(ctx context.Context, role tlsconf.Role) error {
	self, err := os.Executable()
	if err != nil || in.NoStart {
		return err
	}
	e, running := in.running(role)
	switch topic := string(role); {
	case !running:
		in.report("start", topic, "for its log, run %s", strings.Join(in.Layout.logCommand(role), " "))
		if !in.DryRun {
			return in.launch(ctx, self, role)
		}
	case !in.needsRestart(ctx, role, e.PID):
		in.ok(topic, "is running as process %d", e.PID)
	case role == tlsconf.RoleWorker:
		in.report("reload", topic, "its executors keep running")
		if !in.DryRun {
			return in.reloadWorker(ctx, self)
		}
	case in.RestartMaster:
		return in.restartMaster(ctx, self, e)
	case in.Layout.systemd:
		in.warn(topic, "has new settings or a new binary: on one master at a time, run systemctl restart %s%s",
			unit(role), in.restartCost())
	default:
		in.warn(topic, "has new settings or a new binary: "+
			"on one master at a time, run kill %d and then hearth cluster install%s", e.PID, in.restartCost())
	}
	return nil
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
		conn, err := dialer.DialContext(ctx, "tcp", bundle.HostPort(host, config.DefaultMasterGRPCPort))
		return err == nil && conn.Close() == nil
	})
	rejected := sync.OnceValue(func() bool { return in.rejectedByMasters(ctx, missing) })
	deadline := time.Now().Add(startTimeout)
	for _, role := range in.roles {
		for err := in.joined(ctx, role); err != nil; err = in.joined(ctx, role) {
			if strings.Contains(err.Error(), membership.RemovedText) {
				return fmt.Errorf("this host was removed from cluster %s: to stop its daemons, run %s",
					in.Bundle.Name, in.stopCommand())
			}
			if rejected() {
				return fmt.Errorf("the masters of %s reject this host's certificate, and their logs say why: "+
					"install a current bundle or, if this host was removed, run %s", in.Bundle.Name, in.stopCommand())
			}
			if len(missing) > 0 {
				in.report("done", "cluster", "waiting for %s: install there too or, if you have, open the firewall",
					strings.Join(missing, " and "))
				return ctx.Err()
			}
			if time.Now().After(deadline) {
				problem := fmt.Errorf("runs, but has not joined (%w): allow TCP and UDP between the hosts; "+
					"if this host was removed, run %s", err, in.stopCommand())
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

// rejectedByMasters reports whether other masters run, and all of them reject the worker's certificate.
func (in *installer) rejectedByMasters(ctx context.Context, missing []string) bool {
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = in.worker.TLS.Paths()
	source, err := tlsconf.Load(files)
	if err != nil || source == nil { // the worker reports invalid files
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	running := slices.DeleteFunc(in.otherMasters(), func(host string) bool { return slices.Contains(missing, host) })
	for _, host := range running {
		if !tlsconf.Rejects(ctx, source.Client(), bundle.HostPort(host, config.DefaultMasterGRPCPort)) {
			return false
		}
	}
	return len(running) > 0
}

// stopCommand returns the command that stops this host's daemons.
func (in *installer) stopCommand() string {
	var units, pids []string
	for _, role := range in.roles {
		units = append(units, unit(role))
		if e, ok := in.running(role); ok {
			pids = append(pids, strconv.Itoa(e.PID))
		}
	}
	if in.Layout.systemd {
		return "systemctl disable --now " + strings.Join(units, " ")
	}
	return "kill " + strings.Join(pids, " ")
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
