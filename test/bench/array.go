package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
)

// arrayOverSlurm is the minimum ratio of Hearth's job array rate to Slurm's.
const arrayOverSlurm = 10

// sbatchAndWait submits an array of $1 jobs and polls until none is left, because the polling
// interval of sbatch --wait grows to 32 s. It fails unless all of them completed.
const sbatchAndWait = `id=$(sbatch --parsable --array "1-$1" --output /dev/null --wrap true) || exit
while [ -n "$(squeue --noheader --jobs "$id")" ]; do sleep 0.5; done
! squeue --noheader --jobs "$id" --states all --format %T | grep -vx COMPLETED`

// Array compares a job array of no-op commands with one on Slurm, first with Slurm's default
// scheduler parameters and then with tuned ones. It needs root. It stops all processes and removes
// their data before it returns.
func Array(ctx context.Context, cfg RunConfig) (*Report, error) {
	cfg.packaged = true
	return withWorker(ctx, cfg, "array", func(b *shellRun) error {
		b.report.Note("Each run is one array of %d `true`, from submission until the last has exited. One worker offers %d cores.", cfg.Tasks, cfg.Jobs)
		b.report.Note("Hearth is set up as packaged: TLS, required tokens, and a root worker that runs work as its owner.")
		b.report.Note("Hearth has three masters, and Slurm one controller without accounting. Tuned Slurm has %s.", slurmTuned)
		// With its defaults Slurm takes minutes, and its timers set its rate, so one pair is enough.
		if err := b.compareWithSlurm(ctx, "Slurm", slurmDefault, 1); err != nil {
			return err
		}
		return b.compareWithSlurm(ctx, "tuned Slurm", slurmTuned, cfg.Pairs)
	})
}

func (b *shellRun) compareWithSlurm(ctx context.Context, name, scheduler string, pairs int) (err error) {
	dir, err := os.MkdirTemp(b.cfg.Dir, "hearth-bench-slurm-")
	if err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	peer, err := startSlurm(ctx, b.cfg.Env, dir, b.cfg.Jobs, scheduler)
	defer peer.stop()
	if err != nil {
		return err
	}
	b.cfg.progress("measuring an array of %d against %s", b.cfg.Tasks, name)
	size := strconv.Itoa(b.cfg.Tasks)
	got, err := Alternate(ctx, pairs,
		b.hearth("submit", "--wait", "--completions", size, "--memory", "64m", "--", "true"),
		b.timed(peer.env, "sh", "-c", sbatchAndWait, "sh", size))
	if err != nil {
		return err
	}
	b.report.Figure("hearth submit", "/s", got.A)
	b.report.Figure(name, "/s", got.B)
	b.report.AtLeast("hearth submit / "+name, got.Ratio(), arrayOverSlurm)
	return nil
}
