package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hearthd/hearth/cmd/localcluster"
)

// slurmConfig describes one controller and one node on loopback. The arguments are the data
// directory, the number of cores and SchedulerParameters.
const slurmConfig = `ClusterName=bench
SlurmctldHost=localhost(127.0.0.1)
AuthInfo=socket=%[1]s/munge.socket
StateSaveLocation=%[1]s/slurmctld
SlurmctldPidFile=%[1]s/slurmctld.pid
SlurmdSpoolDir=%[1]s/slurmd
SlurmdPidFile=%[1]s/slurmd.pid
SlurmdParameters=config_overrides
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
MaxArraySize=1000001
MaxJobCount=1000000
SchedulerParameters=%[3]s
NodeName=bench NodeHostname=localhost NodeAddr=127.0.0.1 CPUs=%[2]d
PartitionName=bench Nodes=bench Default=YES
`

// Values of SchedulerParameters. The tuned one removes the pauses between scheduling passes.
const (
	slurmDefault = "batch_sched_delay=3"
	slurmTuned   = "batch_sched_delay=0,sched_min_interval=0"
)

// slurm is a Slurm cluster of child processes. It needs root, and listens on the standard ports of
// all interfaces, so run it under tools/isolate.sh.
type slurm struct {
	env   []string // for Slurm's commands
	procs []*localcluster.Process
}

// startSlurm starts munged, slurmctld and slurmd, and waits until the node accepts jobs. The caller
// must stop the result even on error.
func startSlurm(ctx context.Context, env []string, dir string, cores int, scheduler string) (*slurm, error) {
	conf, key := filepath.Join(dir, "slurm.conf"), filepath.Join(dir, "munge.key")
	s := &slurm{env: append(slices.Clip(env), "SLURM_CONF="+conf)}
	for path, text := range map[string]string{conf: fmt.Sprintf(slurmConfig, dir, cores, scheduler), key: rand.Text() + rand.Text()} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return s, fmt.Errorf("configure Slurm: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	socket := filepath.Join(dir, "munge.socket")
	for _, daemon := range []struct {
		argv  []string
		ready string // a shell command that succeeds once the daemon works
	}{
		{[]string{
			"munged", "--foreground", "--force", "--socket", socket, "--key-file", key,
			"--pid-file", filepath.Join(dir, "munged.pid"), "--seed-file", filepath.Join(dir, "munged.seed"),
		}, "munge --no-input --socket " + socket},
		{[]string{"slurmctld", "-D"}, "scontrol ping | grep UP"},
		{[]string{"slurmd", "-D", "-N", "bench"}, "sinfo --noheader --format %T | grep -x idle"},
	} {
		p, err := localcluster.Start(dir, daemon.argv[0], command(s.env, daemon.argv))
		if err != nil {
			return s, err
		}
		s.procs = append(s.procs, p)
		if err := poll(ctx, slowPoll, func() (bool, error) {
			return command(s.env, []string{"sh", "-c", daemon.ready}).Run() == nil, nil
		}); err != nil {
			log, _ := os.ReadFile(p.LogPath) // best effort
			return s, fmt.Errorf("start %s: %w: %s", p.Name, err, log[max(0, len(log)-tailBytes):])
		}
	}
	return s, nil
}

func (s *slurm) stop() {
	for _, p := range slices.Backward(s.procs) {
		stopProcess(p)
	}
}
