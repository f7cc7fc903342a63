package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"os/user"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/login"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
)

const (
	dnsNameUsage     = "name that resolves to all masters, for notebooks and browsers"
	pythonIndexUsage = "URL of a package index, or a directory of wheels on each host"
)

// NewCluster returns the `hearth cluster` command.
func NewCluster(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Switch between clusters, or install one and add or remove its hosts",
		Long: `Choose among the clusters that you are logged in to with "list", "use" and "current".
"hearth logout" removes a login.

To install a cluster, describe it on your own machine, copy one bundle to each host,
and install it there. The cluster has TLS, tokens, an account for each user's work,
fair shares, Spark Connect, the UI proxy, the shuffle service, secrets and the log
archive.`,
		Example: "  hearth cluster init prod 10.0.0.1 10.0.0.2 10.0.0.3\n" +
			"  sudo hearth cluster install 10.0.0.1.bundle   # on each host\n" +
			"  hearth cluster login prod",
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(newClusterInit(s), newClusterAdd(s), newClusterRemove(s), newClusterRenew(s),
		login.NewClusterLogin(s), login.NewClusterList(s), login.NewClusterUse(s), login.NewClusterCurrent(s))
	return cmd
}

func newClusterInit(s cmdutil.Streams) *cobra.Command {
	var spec bundle.Spec
	cmd := &cobra.Command{
		Use:   "init DIR HOST...",
		Short: "Create a CA and a bundle for each host",
		Long: `Create DIR, whose name becomes the cluster's, with a CA, the masters' keys and
one bundle for each host. Keep DIR private, off the cluster and backed up. This
command contacts no host.

A HOST is the IP address or name at which the others reach it. Every host runs
a worker, and the first three also run a master.`,
		Example: "  hearth cluster init prod 10.0.0.1 10.0.0.2 10.0.0.3 --dns-name hearth.example.org",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := netip.ParseAddr(args[0]); err == nil {
				return cmdutil.Usagef("cluster init: the first argument is a new directory, " +
					"such as prod, and the hosts follow it")
			}
			spec.Hosts, spec.Operator = args[1:], cmp.Or(spec.Operator, operatorName())
			zone, source, err := clusterZone(spec.TimeZone, s.Env)
			if err != nil {
				return cmdutil.Usagef("cluster init: %v", err)
			}
			spec.TimeZone = zone
			c, err := bundle.Init(args[0], spec)
			if err != nil {
				return err
			}
			if err := printBundles(s, c, c.Hosts()); err != nil {
				return err
			}
			return cmdutil.PrintLine(s, "Then log in as %s: hearth cluster login %s\n"+
				"Keep %[2]s private, off the cluster and backed up.\n"+
				"Jobs will have the time zone %s, %s. To change it: hearth settings set time_zone=ZONE",
				spec.Operator, args[0], zone, source)
		},
	}
	cmd.Flags().StringVar(&spec.DNSName, "dns-name", "", dnsNameUsage)
	cmd.Flags().StringVar(&spec.PythonIndex, "python-index", "", pythonIndexUsage+" (default: PyPI)")
	cmd.Flags().Func("time-zone",
		"time `zone` of jobs and schedules, such as Europe/Berlin or UTC (default: this machine's)",
		func(zone string) error { spec.TimeZone = zone; return nil })
	cmd.Flags().IntVar(&spec.MasterCount, "master-count", 0,
		"how many of the first hosts run a master (default: 3, or 1 with fewer hosts)")
	cmd.Flags().BoolVar(&spec.Dedicated, "dedicated", false, "run no worker on the masters' hosts")
	cmd.Flags().StringVar(&spec.Operator, "operator", "",
		"user name of the first operator (default: yours, or admin for a system account)")
	return cmd
}

// clusterZone returns the time zone of a new cluster, and says where it is from. flag is --time-zone.
func clusterZone(flag string, env []string) (zone, source string, err error) {
	if flag != "" {
		zone, err = timezone.Parse(flag)
		return zone, "as you chose", err
	}
	zone, err = timezone.Local(config.Getenv(env, timezone.Variable))
	if err != nil {
		return "", "", fmt.Errorf("cannot tell this machine's time zone, so pass --time-zone: %w", err)
	}
	return zone, "like this machine", nil
}

// operatorName avoids system accounts, whose work the workers refuse.
func operatorName() string {
	u, err := user.Current()
	if err == nil && !isSystemUID(runtime.GOOS, os.Getuid()) && model.ValidTokenName(u.Username) == nil {
		return u.Username
	}
	return "admin"
}

func isSystemUID(goos string, uid int) bool {
	const firstMacUID = 501
	if goos == "darwin" {
		return uid < firstMacUID
	}
	return uid < config.DefaultMinUID
}

func printBundles(s cmdutil.Streams, c *bundle.Cluster, hosts []string) error {
	t := cmdutil.NewTable(s.Out, "HOST", "RUNS", "BUNDLE")
	for _, host := range hosts {
		t.Row(host, strings.Trim(fmt.Sprint(c.Roles(host)), "[]"), c.BundlePath(host))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return cmdutil.PrintLine(s, "\nCopy each bundle to its host, and run there: sudo hearth cluster install BUNDLE")
}

func newClusterAdd(s cmdutil.Streams) *cobra.Command {
	var master bool
	cmd := &cobra.Command{
		Use:   "add DIR HOST...",
		Short: "Create bundles for more hosts",
		Long: `Add hosts to the directory of "hearth cluster init". A host joins the cluster when
you install its bundle. Every bundle lists the masters, so --as-master renews
them all. Keep the number of masters odd.`,
		Example: "  hearth cluster add prod 10.0.0.4 10.0.0.5",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			c, err := bundle.Open(args[0])
			if err != nil {
				return err
			}
			hosts, err := c.Add(args[1:], master)
			if err != nil {
				return err
			}
			return printBundles(s, c, hosts)
		},
	}
	cmd.Flags().BoolVar(&master, "as-master", false, "run a master on these hosts, which may already run a worker")
	return cmd
}

func newClusterRenew(s cmdutil.Streams) *cobra.Command {
	var name, index string
	cmd := &cobra.Command{
		Use:   "renew DIR",
		Short: "Create bundles with new certificates",
		Long: `Replace all bundles in the directory of "hearth cluster init". They get
certificates for another year, and the directory's current CA, revocation list
and keys. Daemons load the certificates of an installed bundle without a restart.`,
		Example: "  hearth cluster renew prod",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := bundle.Open(args[0])
			if err != nil {
				return err
			}
			c.DNSName = cmp.Or(name, c.DNSName)
			if cmd.Flags().Changed("python-index") {
				c.PythonIndex = index
			}
			if err := c.Renew(); err != nil {
				return err
			}
			return printBundles(s, c, c.Hosts())
		},
	}
	cmd.Flags().StringVar(&name, "dns-name", "", dnsNameUsage+" (default: unchanged)")
	cmd.Flags().StringVar(&index, "python-index", "", pythonIndexUsage+" (default: unchanged)")
	return cmd
}
