package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/trydir"
	"github.com/hearthd/hearth/model"
)

// submitFlags are the flags of `hearth submit`.
type submitFlags struct {
	workFlags
	executors     int
	completions   int
	executorCores int
	maxCores      int
	placing       *config.PlacementFlags
	retries       int
	service       bool
	privateDir    bool
	deploy        deployFlags
}

// NewSubmit returns the `hearth submit` command.
func NewSubmit(s cmdutil.Streams) *cobra.Command {
	var f submitFlags
	cmd := &cobra.Command{
		Use:   "submit [flags] -- COMMAND [ARG...]",
		Short: "Run a command as a batch job or a service",
		Long: `Run a command on the cluster and print the application ID. The command is
executed directly, without a shell, in the current directory. Workers that lack
it are skipped. If you have logged in and it is on a disk that the cluster does
not share, as on a laptop, they use an empty directory and print a warning.

A job runs to completion. With --completions N it is an array: the command runs
once for each HEARTH_JOB_INDEX from 0 to N-1, and the job succeeds if all of
them do. A failed index is retried, on another worker if possible, and does not
stop the others. An index whose worker is lost runs again without using a retry.

With --executors N --min-executors N, the job is a gang: its members start, fail
and restart together, and a restart after a failure uses one retry. They find
each other through HEARTH_GANG_RANK, _SIZE, _HOSTS, _ADDR and _PORT.

With --service, executors that exit are replaced until the application is killed
or reaches --max-failures. One that has never started fails after ten tries.

By default, submit returns once the first executor is placed, and periodically
prints why it is waiting. With --wait it behaves like "hearth wait", and
--follow also prints the output. The application stays active if --timeout
expires, or if submit is interrupted without --kill-on-interrupt.

` + recurringHelp + `

With --deploy-mode cluster, this is the same as "hearth driver submit".`,
		Example: "  hearth submit --follow -- make test\n" +
			"  hearth submit --completions 100 --wait -- sh -c './simulate $HEARTH_JOB_INDEX'\n" +
			"  hearth submit --service --executors 3 -- /usr/bin/server --port 9000\n" +
			"  hearth submit --name backup --schedule '30 1 * * *' --file backup.sh -- sh backup.sh",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			driver, err := f.asDriver(cmd)
			if err != nil {
				return &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: err}
			}
			if driver != nil {
				return driver.submit(cmd, s, args)
			}
			spec, err := f.spec(cmd, s, args)
			if err != nil {
				return err
			}
			build := func(ctx context.Context, c *cmdutil.Session) (model.JobSpec, error) {
				command := &spec.Command
				inCurrentDir := f.chdir == "" && command.Dir != ""
				if inCurrentDir && dirIsOptional(ctx, s, c) {
					command.Env = append(command.Env, trydir.Entry(command.Dir))
					command.Dir = ""
				}
				return spec, nil
			}
			return f.send(cmd, s, build)
		},
	}
	cmd.Flags().SetInterspersed(false)
	f.bind(cmd)
	groupSubmitFlags(cmd, s)
	return cmd
}

func (f *submitFlags) bind(cmd *cobra.Command) {
	f.workFlags.bind(cmd, "application")
	fs := cmd.Flags()
	fs.IntVar(&f.executors, "executors", 0,
		"number of concurrent executors (default: --completions; for a service, as many as --max-cores allows, or 1)")
	fs.IntVar(&f.completions, "completions", 0, "number of indexes in the job array (default: --executors, or 1)")
	fs.IntVar(&f.retries, "retries", 0, fmt.Sprintf(
		"times to run a failed index again (default: %d for an array, otherwise 0)", config.DefaultArrayRetries))
	fs.BoolVar(&f.service, "service", false, "keep the executors running instead of running to completion")
	fs.IntVar(&f.cores, "cores", 1, "cores per executor")
	fs.IntVar(&f.executorCores, "executor-cores", 1, "alias for --cores")
	fs.IntVar(&f.maxCores, "max-cores", 0, "maximum total cores (default: the cluster's default_cores)")
	fs.StringVar(&f.memory, "memory", config.DefaultSubmitMemory, "memory per executor")
	f.placing = config.BindPlacementFlags(fs, "executor")
	fs.BoolVar(&f.privateDir, "private-dir", false,
		"run each executor in a new directory on its worker (implied by --file)")
	f.bindProcess(cmd, "application", "the current directory")
	f.deploy.bind(fs)
}

// groupSubmitFlags arranges the help of `hearth submit`.
func groupSubmitFlags(cmd *cobra.Command, s cmdutil.Streams) {
	cmdutil.GroupFlags(cmd, "Application flags", "name", "executors", "completions", "service")
	cmdutil.GroupFlags(cmd, "Resource flags", "cores", "memory", "resource", "max-cores", "enforce-memory")
	cmdutil.GroupFlags(cmd, "Waiting and output flags",
		"wait", "follow", "detach", "timeout", "kill-on-interrupt", "output")
	cmdutil.GroupFlags(cmd, "File and environment flags",
		"env", "secret", "file", "chdir", "private-dir", "requirements", "python")
	cmdutil.GroupFlags(cmd, "Placement flags", "queue", "require", "prefer", "min-executors")
	cmdutil.GroupFlags(cmd, "Failure and time limit flags",
		"retries", "retry-delay", "max-failures", "max-runtime", "kill-grace", "disconnect")
	groupRecurringFlags(cmd, s)
	cmdutil.GroupFlags(cmd, "Cluster mode flags", "deploy-mode", "supervise", "artifact")
	cmdutil.GroupFlags(cmd, cmdutil.CompatibilityFlags, "executor-cores")
}

// spec builds the application spec. The error lists all invalid flags.
func (f *submitFlags) spec(cmd *cobra.Command, s cmdutil.Streams, argv []string) (model.JobSpec, error) {
	var ps problems
	spec := f.read(s, argv, &ps)
	fs := cmd.Flags()
	if fs.Changed("cores") && fs.Changed("executor-cores") && f.cores != f.executorCores {
		ps.add(fmt.Errorf("--cores %d conflicts with its alias --executor-cores %d", f.cores, f.executorCores))
	}
	cores := f.cores
	if fs.Changed("executor-cores") {
		cores = f.executorCores
	}
	if cores < 1 {
		ps.add(fmt.Errorf("--cores %d: must be at least 1", cores))
	}
	if fs.Changed("max-cores") && f.maxCores < cores {
		ps.add(fmt.Errorf("--max-cores %d: must be at least --cores (%d)", f.maxCores, cores))
	}
	if fs.Changed("executors") && f.executors < 1 {
		ps.add(fmt.Errorf("--executors %d: must be at least 1", f.executors))
	}
	if fs.Changed("completions") && f.completions < 1 {
		ps.add(fmt.Errorf("--completions %d: must be at least 1", f.completions))
	}
	var place model.Placing
	ps.add(f.placing.Apply(&place, &spec.Profile.Resources))
	spec.Kind, spec.Profile.Cores = model.KindService, cores
	spec.CoresMax, spec.Executors = f.maxCores, f.target(cmd)
	place.Apply(&spec)
	ps.add(f.applyBatch(fs, &spec))
	dir, err := f.workingDir(spec.Command.Dir)
	ps.add(err)
	spec.Command.Dir = dir
	ps.add(checkUTF8(spec.Command))
	if spec.Executors != model.TargetUnlimited && spec.MinExecutors > spec.Executors {
		ps.add(fmt.Errorf("--min-executors %d: must not exceed --executors (%d)", spec.MinExecutors, spec.Executors))
	}
	if err := ps.usageError(spec.Validate); err != nil {
		return model.JobSpec{}, err
	}
	return spec, nil
}

// applyBatch makes spec a batch job, unless --service is set.
func (f *submitFlags) applyBatch(fs *pflag.FlagSet, spec *model.JobSpec) error {
	if f.service {
		if fs.Changed("completions") || fs.Changed("retries") {
			return errors.New("--completions and --retries apply to jobs; remove them or --service")
		}
		if f.recurring.scheduled() {
			return errors.New("--schedule applies to jobs, because a service never finishes; remove it or --service")
		}
		return nil
	}
	spec.Kind = model.KindBatch
	spec.Completions = cmp.Or(f.completions, f.executors, 1)
	spec.Retries = f.retries
	if !fs.Changed("retries") && spec.Completions > 1 {
		spec.Retries = config.DefaultArrayRetries
	}
	if f.retries < 0 || f.retries > model.MaxRetries {
		return fmt.Errorf("--retries %d: must be between 0 and %d", f.retries, model.MaxRetries)
	}
	return nil
}

// workingDir returns the executors' working directory, or "" for a private one. chdir is the
// resolved --chdir.
func (f *submitFlags) workingDir(chdir string) (string, error) {
	switch {
	case f.privateDir && f.chdir != "":
		return "", errors.New("--chdir and --private-dir are mutually exclusive")
	case f.privateDir || f.chdir != "" || len(f.files) > 0:
		return chdir, nil
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("current directory: %w; pass --chdir DIR or --private-dir", err)
	}
	return dir, nil
}

func (f *submitFlags) target(cmd *cobra.Command) int {
	switch {
	case cmd.Flags().Changed("executors"):
		return f.executors
	case f.completions > 0:
		return f.completions
	case f.service && f.maxCores > 0:
		return model.TargetUnlimited
	}
	return 1
}

// Values of --deploy-mode.
const (
	deployClient  = "client"
	deployCluster = "cluster"
)

// deployFlags are the cluster-mode flags of `hearth submit`.
type deployFlags struct {
	mode      string
	supervise bool
	artifacts []string
}

func (d *deployFlags) bind(fs *pflag.FlagSet) {
	fs.StringVar(&d.mode, "deploy-mode", deployClient,
		"client (run the command as executors) or cluster (run it as a driver on a worker)")
	fs.BoolVar(&d.supervise, "supervise", false,
		"restart the driver if it fails or its worker is lost (cluster mode only)")
	fs.StringArrayVar(&d.artifacts, "artifact", nil,
		"file for the worker to download, as URL[#sha256=DIGEST&name=PATH] (cluster mode only, repeatable)")
}

func clusterModeFlags() []string { return []string{"supervise", "artifact"} }

func clientModeFlags() []string {
	return []string{
		"executors", "completions", "executor-cores", "max-cores", "retries", "service", "private-dir",
		"min-executors", "prefer",
	}
}

// asDriver converts the flags to those of `hearth driver submit`. It returns nil in client mode.
func (f *submitFlags) asDriver(cmd *cobra.Command) (*driverFlags, error) {
	misplaced := func(names []string, mode string) error {
		names = slices.DeleteFunc(names, func(name string) bool { return !cmd.Flags().Changed(name) })
		if len(names) == 0 {
			return nil
		}
		return fmt.Errorf("--%s: requires --deploy-mode %s", strings.Join(names, ", --"), mode)
	}
	switch f.deploy.mode {
	case deployClient:
		return nil, misplaced(clusterModeFlags(), deployCluster)
	case deployCluster:
	default:
		return nil, fmt.Errorf("--deploy-mode %q: must be %s or %s", f.deploy.mode, deployClient, deployCluster)
	}
	resources, err := cmd.Flags().GetStringArray("resource")
	require, requireErr := cmd.Flags().GetStringArray("require")
	queue, queueErr := cmd.Flags().GetString("queue")
	if err := errors.Join(err, requireErr, queueErr, misplaced(clientModeFlags(), deployClient)); err != nil {
		return nil, err
	}
	d := &driverFlags{
		workFlags: f.workFlags, queue: queue, resources: resources, require: require,
		artifacts: f.deploy.artifacts, supervise: f.deploy.supervise,
	}
	if !cmd.Flags().Changed("memory") {
		d.memory = config.DefaultDriverMemory
	}
	return d, nil
}
