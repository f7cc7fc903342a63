package app

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

// driverFlags are the flags of `hearth driver submit`.
type driverFlags struct {
	workFlags
	queue     string
	resources []string
	require   []string
	artifacts []string
	supervise bool
}

func newDriverSubmit(s cmdutil.Streams) *cobra.Command {
	var f driverFlags
	cmd := &cobra.Command{
		Use:   "submit [flags] -- COMMAND [ARG...]",
		Short: "Run a driver on the cluster",
		Long: `Run a driver program on a worker and print the driver ID. The command is
executed directly, without a shell, in a private directory that contains its
files and artifacts.

By default, submit returns once the driver is placed, and periodically prints
why it is waiting. With --wait it behaves like "hearth driver wait".

Workers download artifacts from http, https or file URLs and cache them by
digest. Tarballs and zip files are not unpacked. File URLs are read on the worker
as the driver's user. If the URL has no #sha256=DIGEST, submit downloads the
artifact first to compute it. Use #name=PATH to change the file name.

` + recurringHelp,
		Example: "  hearth driver submit --file job.py -- python3 job.py --date 2026-11-30\n" +
			"  hearth driver submit --supervise --artifact https://example.org/jobs/driver -- ./driver\n" +
			"  hearth driver submit --wait -- /bin/sh -c 'seq 100 | hearth run --chdir /srv ./simulate'",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.submit(cmd, s, args) },
	}
	cmd.Flags().SetInterspersed(false)
	f.bind(cmd)
	groupDriverFlags(cmd, s)
	return cmd
}

func (f *driverFlags) bind(cmd *cobra.Command) {
	f.workFlags.bind(cmd, "driver")
	fs := cmd.Flags()
	fs.IntVar(&f.cores, "cores", 1, "cores for the driver")
	fs.StringVar(&f.memory, "memory", config.DefaultDriverMemory, "memory for the driver")
	fs.StringVar(&f.queue, "queue", "", "queue of the driver and its applications (default: "+model.QueueDefault+")")
	fs.StringArrayVar(&f.resources, "resource", nil, "custom resource for the driver, as NAME=AMOUNT (repeatable)")
	fs.StringArrayVar(&f.require, "require", nil, "required worker label as NAME=VALUE (repeatable)")
	fs.StringArrayVar(&f.artifacts, "artifact", nil,
		"file for the worker to download, as URL[#sha256=DIGEST&name=PATH] (repeatable)")
	fs.BoolVar(&f.supervise, "supervise", false, "restart the driver if it fails or its worker is lost")
	f.bindProcess(cmd, "driver", "a private directory")
}

// groupDriverFlags arranges the help of `hearth driver submit`.
func groupDriverFlags(cmd *cobra.Command, s cmdutil.Streams) {
	cmdutil.GroupFlags(cmd, "Driver flags", "name", "cores", "memory", "resource", "enforce-memory")
	cmdutil.GroupFlags(cmd, "Waiting and output flags",
		"wait", "follow", "detach", "timeout", "kill-on-interrupt", "output")
	cmdutil.GroupFlags(cmd, "File and environment flags",
		"env", "secret", "file", "artifact", "chdir", "requirements", "python")
	cmdutil.GroupFlags(cmd, "Placement flags", "queue", "require")
	cmdutil.GroupFlags(cmd, "Failure and time limit flags",
		"supervise", "max-failures", "retry-delay", "max-runtime", "kill-grace", "disconnect")
	groupRecurringFlags(cmd, s)
}

// submit submits a driver that runs argv.
func (f *driverFlags) submit(cmd *cobra.Command, s cmdutil.Streams, argv []string) error {
	spec, err := f.spec(cmd.Context(), s, argv)
	if err != nil {
		return err
	}
	return f.send(cmd, s, func(context.Context, *cmdutil.Session) (model.JobSpec, error) { return spec, nil })
}

// spec builds the driver spec. The error lists all invalid flags.
func (f *driverFlags) spec(ctx context.Context, s cmdutil.Streams, argv []string) (model.JobSpec, error) {
	var ps problems
	spec := f.read(s, argv, &ps)
	spec.Kind, spec.Queue, spec.Supervise = model.KindDriver, f.queue, f.supervise
	ps.add(checkUTF8(spec.Command))
	resources, err := parseResources(f.resources)
	ps.add(err)
	require, err := config.ParseLabels("--require", f.require)
	ps.add(err)
	artifacts, err := parseArtifacts(ctx, f.artifacts)
	ps.add(err)
	spec.Profile.Resources, spec.Require = resources, require
	spec.Artifacts = append(artifacts, spec.Artifacts...)
	if err := ps.usageError(spec.Validate); err != nil {
		return model.JobSpec{}, err
	}
	return spec, nil
}

func parseResources(list []string) (map[string]int, error) {
	if len(list) == 0 {
		return nil, nil //nolint:nilnil // no resources is the normal case
	}
	return config.ParseAmounts(list)
}
