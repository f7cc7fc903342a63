package operator

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

const day = 24 * time.Hour

// CAView is the output of `hearth ca show -o json`.
type CAView struct {
	Version      int           `json:"version"`
	Certificates []ca.CertInfo `json:"certificates"`
}

type lifetimeFlags struct {
	days     int
	lifetime time.Duration
	both     func() bool // reports whether both flags were set
}

func (f *lifetimeFlags) bind(cmd *cobra.Command, days int, usage string) {
	cmd.Flags().IntVar(&f.days, "days", days, usage)
	cmd.Flags().DurationVar(&f.lifetime, "lifetime", 0, "validity as a duration, such as 12h (alternative to --days)")
	f.both = func() bool { return cmd.Flags().Changed("days") && cmd.Flags().Changed("lifetime") }
}

// get returns the requested lifetime, or zero if there is none.
func (f *lifetimeFlags) get() (time.Duration, error) {
	switch {
	case f.both():
		return 0, cmdutil.Usagef("--days and --lifetime are mutually exclusive")
	case f.lifetime < 0 || f.days < 0 || f.days > int(ca.MaxLifetime/day):
		return 0, cmdutil.Usagef("lifetime must be between %s and %d days", ca.MinLifetime, int(ca.MaxLifetime/day))
	case f.lifetime > 0:
		return f.lifetime, nil
	}
	return time.Duration(f.days) * day, nil
}

// NewCA returns the `hearth ca` command.
func NewCA(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Manage TLS certificates",
		Long: `Manage the cluster's certificate authority (CA) and issue certificates with the
role master, worker or client. These commands only use local files. No daemon
needs the CA directory, so keep it private.

Pass an issued directory to daemons and commands with --tls-dir. Daemons reload
renewed certificates without a restart.`,
		Example: "  hearth ca init ca --cluster prod\n" +
			"  hearth ca issue --ca ca --role master --name m1 --san 10.0.0.1 --out m1\n" +
			"  hearth ca issue --ca ca --role worker --name w1 --san 10.0.0.9 --out w1\n" +
			"  hearth ca issue --ca ca --role client --name alice --out alice\n" +
			"  hearth ca renew --ca ca m1 w1 alice",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newCAInit(s), newCAIssue(s), newCARenew(s), newCARotate(s), newCARevoke(s), newCAShow(s))
	return cmd
}

func newCAInit(s cmdutil.Streams) *cobra.Command {
	var cluster string
	var life lifetimeFlags
	cmd := &cobra.Command{
		Use:   "init DIR",
		Short: "Create a CA and a gossip key",
		Long: `Create a CA certificate, its signing key and a gossip encryption key in DIR.
Existing files are never overwritten.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			lifetime, err := life.get()
			if err != nil {
				return err
			}
			if _, err := ca.Init(args[0], cluster, lifetime); err != nil {
				return err
			}
			return printLine(s, "created CA for cluster %s in %s; keep %s secret",
				cluster, args[0], filepath.Join(args[0], ca.KeyFile))
		},
	}
	cmd.Flags().StringVar(&cluster, "cluster", "hearth", "cluster name; nodes reject certificates of other clusters")
	life.bind(cmd, int(ca.DefaultCALifetime/day), "validity of the CA in days")
	return cmd
}

func newCAIssue(s cmdutil.Streams) *cobra.Command {
	var dir, role, out string
	var req ca.Request
	var life lifetimeFlags
	cmd := &cobra.Command{
		Use:   "issue",
		Short: "Issue a certificate for a master, worker or client",
		Long: `Issue a certificate and write ca.pem, cert.pem and key.pem to the output
directory. Masters and workers also get gossip.key. Existing files are never
overwritten. Copy the directory to the target machine and pass it with
--tls-dir.

Add a --san for every host name and address that the node is reached at.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			lifetime, err := life.get()
			if err != nil {
				return err
			}
			if role == "" || req.Name == "" {
				return cmdutil.Usagef("--role and --name are required")
			}
			a, err := ca.Open(dir)
			if err != nil {
				return err
			}
			req.Role, req.Lifetime = tlsconf.Role(role), lifetime
			if out == "" {
				out = req.Name
			}
			cert, err := a.Issue(out, req)
			if err != nil {
				return err
			}
			return printLine(s, "issued %s in %s, valid until %s",
				cert.URIs[0], out, cert.NotAfter.UTC().Format(time.RFC3339))
		},
	}
	bindCA(cmd, &dir)
	cmd.Flags().StringVar(&role, "role", "", "master, worker or client")
	cmd.Flags().StringVar(&req.Name, "name", "", "name of the node or user")
	cmd.Flags().StringSliceVar(&req.SANs, "san", nil, "host name or IP address of the node (repeatable)")
	cmd.Flags().StringVar(&out, "out", "", "output directory (default: the value of --name)")
	life.bind(cmd, int(ca.DefaultLifetime/day), "validity of the certificate in days")
	return cmd
}

func bindCA(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "ca", "ca", "CA directory")
}

func newCARenew(s cmdutil.Streams) *cobra.Command {
	var dir string
	var sans []string
	var life lifetimeFlags
	cmd := &cobra.Command{
		Use:   "renew DIR...",
		Short: "Renew certificates",
		Long: `Replace the key, certificate and CA bundle in directories created by "hearth ca
issue". The role, name and hosts stay the same, and --san adds hosts. Daemons
load the new files within seconds, or immediately on SIGHUP.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			lifetime, err := life.get()
			if err != nil {
				return err
			}
			a, err := ca.Open(dir)
			if err != nil {
				return err
			}
			for _, node := range args {
				cert, err := a.Renew(node, lifetime, sans...)
				if err != nil {
					return err
				}
				until := cert.NotAfter.UTC().Format(time.RFC3339)
				if err := printLine(s, "renewed %s in %s, valid until %s", cert.URIs[0], node, until); err != nil {
					return err
				}
			}
			return nil
		},
	}
	bindCA(cmd, &dir)
	cmd.Flags().StringSliceVar(&sans, "san", nil, "host name or IP address to add to each certificate (repeatable)")
	life.bind(cmd, 0, "validity in days (default: same as the current certificate)")
	return cmd
}

func newCARotate(s cmdutil.Streams) *cobra.Command {
	var life lifetimeFlags
	cmd := &cobra.Command{
		Use:   "rotate start|switch|finish DIR",
		Short: "Rotate the CA",
		Long: `Replace the CA in three steps, without downtime. After each step, renew every
certificate with "hearth ca renew", distribute the files, and wait until all
nodes have loaded them.

  start    create a new CA; trust both, sign with the old one
  switch   trust both, sign with the new one
  finish   trust only the new CA and delete the old key`,
		ValidArgs: []string{"start", "switch", "finish"},
		Args:      cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			lifetime, err := life.get()
			if err != nil {
				return err
			}
			steps := map[string]func(*ca.Authority) error{
				"start":  func(a *ca.Authority) error { return a.StartRotation(lifetime) },
				"switch": (*ca.Authority).SwitchRotation,
				"finish": (*ca.Authority).FinishRotation,
			}
			do := steps[args[0]]
			if do == nil {
				return cmdutil.Usagef("step %q: must be one of start, switch, finish", args[0])
			}
			a, err := ca.Open(args[1])
			if err != nil {
				return err
			}
			if err := do(a); err != nil {
				return err
			}
			return printLine(s, "%s: done; now renew every certificate (hearth ca renew --ca %s DIR...) "+
				"and copy it to its machine", args[0], args[1])
		},
	}
	life.bind(cmd, int(ca.DefaultCALifetime/day), "validity of the new CA in days")
	return cmd
}

func newCARevoke(s cmdutil.Streams) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "revoke DIR|FILE|ROLE/NAME|SERIAL...",
		Short: "Revoke certificates",
		Long: `Add certificates to the revocation list. Select them by directory, file or
serial number, or use ROLE/NAME for all unexpired certificates of one holder.
Serial numbers are listed in issued.jsonl in the CA directory.

Then copy revoked.pem from the CA directory to every machine, next to ca.pem.
Within seconds, nodes reject the certificates and close connections that use
them. "hearth ca issue" and "hearth ca renew" also copy the list. If the hosts
were installed from bundles, run "hearth cluster renew" and install the new ones.`,
		Example: "  hearth ca revoke --ca ca worker/w7\n" +
			"  for m in m1 m2 m3; do scp ca/" + tlsconf.RevokedFile + " $m:/etc/hearth/tls/; done",
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			a, err := ca.Open(dir)
			if err != nil {
				return err
			}
			revoked, err := a.Revoke(args...)
			if err != nil {
				return err
			}
			for _, i := range revoked {
				if err := printLine(s, "revoked %s, serial number %s", i.Identity, i.Serial); err != nil {
					return err
				}
			}
			return printLine(s, "now copy %s to every machine, next to ca.pem", filepath.Join(dir, tlsconf.RevokedFile))
		},
	}
	bindCA(cmd, &dir)
	return cmd
}

func newCAShow(s cmdutil.Streams) *cobra.Command {
	var o cmdutil.Output
	cmd := &cobra.Command{
		Use:   "show FILE|DIR...",
		Short: "Show certificate details",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := o.Validate(); err != nil {
				return err
			}
			v := CAView{Version: api.ViewVersion, Certificates: []ca.CertInfo{}}
			for _, path := range args {
				shown, err := ca.Show(path)
				if err != nil {
					return fmt.Errorf("show certificate: %w", err)
				}
				v.Certificates = append(v.Certificates, shown...)
			}
			return o.Print(s.Out, v, func(w io.Writer) error { return caTable(w, v.Certificates, time.Now()) })
		},
	}
	o.Bind(cmd)
	return cmd
}

func caTable(w io.Writer, shown []ca.CertInfo, now time.Time) error {
	t := cmdutil.NewTable(w, "FILE", "CLUSTER", "ROLE", "NAME", "HOSTS", "EXPIRES", "REMAINING", "SHA256")
	for _, c := range shown {
		role := c.Role
		if c.Authority {
			role = "CA"
		}
		t.Row(c.File, c.Cluster, role, c.Name, strings.Join(c.Hosts, ","),
			c.Until.UTC().Format(time.RFC3339), timeLeft(c, now), c.SHA256[:16])
	}
	return t.Flush()
}

// timeLeft formats the remaining validity of a certificate.
func timeLeft(c ca.CertInfo, now time.Time) string {
	left := c.Until.Sub(now)
	switch {
	case left <= 0:
		return "expired"
	case now.Before(c.From):
		return "not valid yet"
	case left >= 2*day:
		return fmt.Sprintf("%d days", int(left/day))
	}
	return left.Round(time.Second).String()
}

func printLine(s cmdutil.Streams, format string, args ...any) error {
	_, err := fmt.Fprintf(s.Out, format+"\n", args...)
	return err
}
