// Command hearth-bench benchmarks a hearth binary against comparable tools. Run it through
// make -C test/bench.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/test/bench"
)

func main() {
	root := &cobra.Command{
		Use: "hearth-bench",
		Long: `Each benchmark starts a local cluster with default settings and measures it
against a peer in alternating runs. Compare the ratios: absolute rates depend
on the machine and its load.`,
		SilenceUsage: true,
	}
	root.AddCommand(newPlace(), newBurst(), newRun(), newArray(), newScale(), newWidth(), newReplay())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal terminates the process
	if root.ExecuteContext(ctx) != nil {
		os.Exit(1)
	}
}

// benchmark adds the common flags to cmd and makes it print the report that run returns.
func benchmark(cmd *cobra.Command, rig *bench.Rig, run func(context.Context) (*bench.Report, error)) *cobra.Command {
	fs := cmd.Flags()
	format := fs.StringP("output", "o", "table", "output format: table or json")
	check := fs.Bool("check", false, "exit with 1 if a target is missed")
	fs.StringVar(&rig.Exe, "hearth", "bin/hearth", "path of the hearth binary")
	fs.StringVar(&rig.Policy, "policy", "", "scheduling policy: fifo or fair (default: the cluster's)")
	fs.StringVar(&rig.Dir, "dir", "", "data directory on a disk (default: the temporary directory)")
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if *format != "table" && *format != "json" {
			return fmt.Errorf("output format %q: must be table or json", *format)
		}
		for _, name := range []string{"pairs", "saturated", "tasks", "jobs"} {
			if n, err := fs.GetInt(name); err == nil && n < 1 {
				return fmt.Errorf("--%s: must be at least 1", name)
			}
		}
		if rig.Exe, err = filepath.Abs(rig.Exe); err != nil {
			return err
		}
		rig.Env, rig.Progress = os.Environ(), os.Stderr
		report, err := run(cmd.Context())
		if err != nil {
			return err
		}
		if *format == "json" {
			enc := json.NewEncoder(os.Stdout)
			enc.SetIndent("", "  ")
			err = enc.Encode(report)
		} else {
			err = report.WriteTable(os.Stdout)
		}
		if err == nil && *check && !report.Met() {
			return errors.New("target missed")
		}
		return err
	}
	return cmd
}

// paired is benchmark for a command that alternates with a peer.
func paired(cmd *cobra.Command, rig *bench.Rig, run func(context.Context) (*bench.Report, error)) *cobra.Command {
	cmd.Flags().IntVar(&rig.Pairs, "pairs", 7, "number of runs per side")
	return benchmark(cmd, rig, run)
}

func newPlace() *cobra.Command {
	var conf bench.PlaceConfig
	cmd := &cobra.Command{Use: "place", Short: "Compare batched placements with etcd's single puts"}
	cmd.Flags().StringVar(&conf.Etcd, "etcd", os.Getenv("HEARTH_BENCH_ETCD"), "path of the peers/etcd binary ($HEARTH_BENCH_ETCD)")
	cmd.Flags().IntVar(&conf.Saturated, "saturated", 20480, "placements per run")
	return paired(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) { return bench.Place(ctx, conf) })
}

func newBurst() *cobra.Command {
	var conf bench.BurstConfig
	cmd := &cobra.Command{Use: "burst", Short: "Measure bursts of clients, and submissions beside another user's flood"}
	cmd.Flags().StringVar(&conf.Etcd, "etcd", os.Getenv("HEARTH_BENCH_ETCD"), "path of the peers/etcd binary ($HEARTH_BENCH_ETCD)")
	cmd.Flags().BoolVar(&conf.Secure, "secure", false, "use TLS and tokens")
	cmd.Flags().IntSliceVar(&conf.Clients, "clients", []int{100, 1000, 4000}, "sizes of the bursts; the first is the baseline")
	cmd.Flags().DurationVar(&conf.Flood, "flood", 8*time.Second, "length of each flood; 0 skips them")
	cmd.Flags().StringVar(&conf.MastersCPU, "masters-cpu", "0", "the CPU that all masters share")
	return paired(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) { return bench.Burst(ctx, conf) })
}

func newRun() *cobra.Command {
	var conf bench.RunConfig
	cmd := &cobra.Command{Use: "run", Short: "Compare shell tasks with GNU parallel and xargs"}
	cmd.Flags().IntVar(&conf.Tasks, "tasks", 10_000, "tasks per run")
	cmd.Flags().IntVar(&conf.Jobs, "jobs", 2, "concurrent tasks")
	return paired(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) {
		// A missing peer is noted in the report.
		conf.Xargs, _ = exec.LookPath("xargs")
		conf.Parallel, _ = exec.LookPath("parallel")
		return bench.Run(ctx, conf)
	})
}

func newArray() *cobra.Command {
	var conf bench.RunConfig
	cmd := &cobra.Command{Use: "array", Short: "Compare a job array with Slurm (needs root)"}
	cmd.Flags().IntVar(&conf.Tasks, "tasks", 1000, "size of the array")
	cmd.Flags().IntVar(&conf.Jobs, "jobs", 16, "cores that the worker offers")
	return paired(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) { return bench.Array(ctx, conf) })
}

func newScale() *cobra.Command {
	var conf bench.ScaleConfig
	cmd := &cobra.Command{Use: "scale", Short: "Measure latency, failover and idle cost as the cluster grows"}
	cmd.Flags().IntVar(&conf.Real, "real", 100, "number of worker processes; 0 skips that cluster")
	cmd.Flags().IntSliceVar(&conf.Simulated, "simulated", []int{50, 500, 2000}, "numbers of simulated workers; the first is the baseline")
	cmd.Flags().DurationVar(&conf.Window, "window", 10*time.Second, "how long to observe the cluster at rest and after the leader is killed")
	cmd.Flags().StringVar(&conf.Plot, "plot", "", "write an SVG plot of the simulated clusters to this file")
	return benchmark(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) { return bench.Scale(ctx, conf) })
}

func newWidth() *cobra.Command {
	var conf bench.WidthConfig
	cmd := &cobra.Command{Use: "width", Short: "Measure the CPU time of everyday commands on large inputs (needs root)"}
	cmd.Flags().StringVar(&conf.Only, "only", "", "run one part: download, array, unchanged, grep or queue")
	return paired(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) { return bench.Width(ctx, conf) })
}

func newReplay() *cobra.Command {
	var conf bench.ReplayConfig
	cmd := &cobra.Command{Use: "replay", Short: "Compare the waits on a job log with EASY backfilling, in virtual time"}
	cmd.Flags().StringVar(&conf.Trace, "trace", "", "path of a log in the Standard Workload Format (required)")
	return benchmark(cmd, &conf.Rig, func(ctx context.Context) (*bench.Report, error) { return bench.Replay(ctx, conf) })
}
