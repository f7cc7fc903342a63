package operator

import (
	"errors"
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

// CAView is the output of `hearth operator ca show -o json`.
type CAView struct {
	Version      int           `json:"version"`
	Certificates []ca.CertInfo `json:"certificates"`
}

func newCA(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Manage TLS certificates",
		Long: `Manage the cluster's certificate authority (CA) and issue certificates with the
role master, worker or client. These commands only use local files. No daemon
needs the CA directory, so keep it private.

Pass an issued directory to daemons and commands with --tls-dir. Daemons reload
renewed certificates without a restart.`,
		Example: "  hearth operator ca init ca --cluster prod\n" +
			"  hearth operator ca issue master/m1 --san 10.0.0.1\n" +
			"  hearth operator ca issue worker/w1 --san 10.0.0.9\n" +
			"  hearth operator ca issue client/alice --expires 90d\n" +
			"  hearth operator ca renew m1 w1 alice",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newCAInit(s), newCAIssue(s), newCARenew(s), newCARotate(s), newCARevoke(s), newCAShow(s))
	return cmd
}

func newCAInit(s cmdutil.Streams) *cobra.Command {
	var cluster string
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use:   "init DIR",
		Short: "Create a CA and a gossip key",
		Long: `Create a CA certificate, its signing key and a gossip encryption key in DIR.
Existing files are never overwritten.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := ca.Init(args[0], cluster, lifetime); err != nil {
				return err
			}
			return cmdutil.PrintLine(s, "created CA for cluster %s in %s; keep %s secret",
				cluster, args[0], filepath.Join(args[0], ca.KeyFile))
		},
	}
	cmd.Flags().StringVar(&cluster, "cluster", "hearth", "cluster name; nodes reject certificates of other clusters")
	cmdutil.ExpiresVar(cmd.Flags(), &lifetime, ca.DefaultCALifetime, "lifetime or end date of the CA")
	return cmd
}

func newCAIssue(s cmdutil.Streams) *cobra.Command {
	var dir, out string
	var req ca.Request
	cmd := &cobra.Command{
		Use:   "issue ROLE/NAME",
		Short: "Issue a certificate for a master, worker or client",
		Long: `Issue a certificate and write ca.pem, cert.pem and key.pem to the output
directory. Masters and workers also get gossip.key. Existing files are never
overwritten. Copy the directory to the target machine and pass it with
--tls-dir.

ROLE is master, worker or client, and NAME is that of the node or the user. Add a
--san for every host name and address that the node is reached at.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || !strings.Contains(args[0], "/") {
				return errors.New("takes one ROLE/NAME, such as master/m1, worker/w1 or client/alice")
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			a, err := ca.Open(dir)
			if err != nil {
				return err
			}
			role, name, _ := strings.Cut(args[0], "/")
			req.Role, req.Name = tlsconf.Role(role), name
			if out == "" {
				out = req.Name
			}
			cert, err := a.Issue(out, req)
			if err != nil {
				return err
			}
			return cmdutil.PrintLine(s, "issued %s in %s, valid until %s",
				cert.URIs[0], out, cert.NotAfter.UTC().Format(time.RFC3339))
		},
	}
	bindCA(cmd, &dir)
	cmd.Flags().StringSliceVar(&req.SANs, "san", nil, "host name or IP address of the node (repeatable)")
	cmd.Flags().StringVar(&out, "out", "", "output directory (default: NAME)")
	cmdutil.ExpiresVar(cmd.Flags(), &req.Lifetime, ca.DefaultLifetime, "lifetime or end date of the certificate")
	return cmd
}

func bindCA(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "ca-dir", "ca", "directory with the CA's key, created by hearth operator ca init")
}

func newCARenew(s cmdutil.Streams) *cobra.Command {
	var dir string
	var sans []string
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use:   "renew DIR...",
		Short: "Renew certificates",
		Long: `Replace the key, certificate and CA bundle in directories created by "hearth
operator ca issue". The role, name and hosts stay the same, and --san adds hosts.
Daemons load the new files within seconds, or immediately on SIGHUP.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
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
				err = cmdutil.PrintLine(s, "renewed %s in %s, valid until %s", cert.URIs[0], node, until)
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
	bindCA(cmd, &dir)
	cmd.Flags().StringSliceVar(&sans, "san", nil, "host name or IP address to add to each certificate (repeatable)")
	cmdutil.ExpiresVar(cmd.Flags(), &lifetime, 0,
		"lifetime of the certificates (default: that of the current ones)")
	return cmd
}

func newCARotate(s cmdutil.Streams) *cobra.Command {
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use:   "rotate start|switch|finish DIR",
		Short: "Rotate the CA",
		Long: `Replace the CA in three steps, without downtime. After each step, renew every
certificate with "hearth operator ca renew", distribute the files, and wait until
all nodes have loaded them.

  start    create a new CA; trust both, sign with the old one
  switch   trust both, sign with the new one
  finish   trust only the new CA and delete the old key`,
		ValidArgs: []string{"start", "switch", "finish"},
		Args:      cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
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
			return cmdutil.PrintLine(s,
				"%s: done; now renew every certificate (hearth operator ca renew --ca-dir %s DIR...) "+
					"and copy it to its machine", args[0], args[1])
		},
	}
	cmdutil.ExpiresVar(cmd.Flags(), &lifetime, ca.DefaultCALifetime, "lifetime or end date of the new CA")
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
them. The subcommands issue and renew also copy the list. If the hosts were
installed from bundles, run "hearth cluster renew" and install the new ones.`,
		Example: "  hearth operator ca revoke worker/w7\n" +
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
				if err := cmdutil.PrintLine(s, "revoked %s, serial number %s", i.Identity, i.Serial); err != nil {
					return err
				}
			}
			return cmdutil.PrintLine(s, "now copy %s to every machine, next to ca.pem",
				filepath.Join(dir, tlsconf.RevokedFile))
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
	o.BindList(cmd)
	return cmd
}

func caTable(w io.Writer, shown []ca.CertInfo, now time.Time) error {
	t := cmdutil.NewTable(w, "FILE", "CLUSTER", "ROLE", "NAME", "HOSTS", "EXPIRES", "VALID UNTIL", "SHA256").
		WideOnly("VALID UNTIL", "SHA256").Spare("CLUSTER", "HOSTS").Abbreviate("NAME").Shorten("HOSTS")
	for _, c := range shown {
		role, name := c.Role, c.Name
		if c.Authority {
			role = "CA"
		}
		if c.Authority && !cmdutil.IsWide(w) {
			name = "" // it is long, and repeats the cluster's name
		}
		t.Row(c.File, c.Cluster, role, name, strings.Join(c.Hosts, ","),
			timeLeft(c, now), c.Until.UTC().Format(time.RFC3339), c.SHA256[:16])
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
	}
	return "in " + cmdutil.Span(left)
}
