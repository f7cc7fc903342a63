package daemon

import (
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/install"
)

// NewInstall returns the `hearth cluster install` command.
func NewInstall(s cmdutil.Streams) *cobra.Command {
	var dir string
	o := install.Options{Env: s.Env, Out: s.Out}
	cmd := &cobra.Command{
		Use:   "install [BUNDLE]",
		Short: "Check this host, configure it and start its daemons",
		Long: `Check this host's address, ports, clock, disks, cgroups, Spark, Java, Python and
uv. Unless a check fails, write the keys and configuration files, and start the
daemons. Root uses /etc/hearth and the package's systemd units. Without root or
systemd, the daemons run in the background until the next reboot.

The command is safe to repeat. It never replaces another cluster's data or a value
that you have edited, and stops no work. BUNDLE, --bind and --spark-home default
to those of the previous run, so you can delete the bundle, which has private
keys. If BUNDLE is -, it is read from standard input.

The settings in master.override.hcl and worker.override.hcl, if you create these
files in the configuration directory, replace or extend the generated ones.

A worker with an old binary or old settings is reloaded. A master is restarted
only with --restart-master, which fails if the other masters would have no quorum.
Use that flag on one host at a time.`,
		Example: "  sudo hearth cluster install 10.0.0.1.bundle\n" +
			"  ssh root@10.0.0.1 hearth cluster install - < prod/10.0.0.1.bundle",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) > 0 {
				o.Bundle, err = install.ReadBundle(args[0], s.In)
				if err != nil {
					return err
				}
			}
			o.Layout, err = install.LocalLayout(dir, s.Env)
			if err != nil {
				return err
			}
			return install.Run(cmd.Context(), o)
		},
	}
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the host and show the steps, but change nothing")
	cmd.Flags().BoolVar(&o.NoStart, "no-start", false, "only write the files, so that you can edit them first")
	cmd.Flags().BoolVar(&o.RestartMaster, "restart-master", false,
		"restart a master that has an old binary or old settings, unless the quorum needs it")
	cmd.Flags().StringVar(&o.Bind, "bind", "",
		"address to listen on, such as 0.0.0.0 behind NAT (default: the bundle's)")
	cmd.Flags().StringArrayVar(&o.SparkHomes, "spark-home", nil,
		"Spark installation (repeatable; default: $SPARK_HOME or /opt/spark)")
	cmd.Flags().StringVar(&dir, "dir", "",
		"without root, the directory for all files (default: ~/.local/state/hearth/HOSTNAME)")
	return cmd
}
