package login

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
)

// LoginsView is the JSON output of `hearth cluster list`.
type LoginsView struct {
	Version  int         `json:"version"`
	Clusters []LoginView `json:"clusters"`
}

// LoginView describes a stored login.
type LoginView struct {
	Name    string   `json:"name"`
	Current bool     `json:"current"`
	User    string   `json:"user"` // empty unless it came from a login file
	Masters []string `json:"masters"`
}

// CurrentClusterView is the JSON output of `hearth cluster current`.
type CurrentClusterView struct {
	Version int      `json:"version"`
	Name    string   `json:"name"` // empty if variables choose a cluster without a login
	Masters []string `json:"masters"`
}

// NewClusterList returns the `hearth cluster list` command.
func NewClusterList(s cmdutil.Streams) *cobra.Command {
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the clusters that you are logged in to",
		Args:  cobra.NoArgs,
	}
	cmd.RunE = func(*cobra.Command, []string) error {
		logins := config.FindLogins(s.Env)
		v := LoginsView{Version: api.ViewVersion}
		for _, login := range logins.All() {
			v.Clusters = append(v.Clusters, LoginView{
				Name: login.Cluster, Current: login.Cluster == logins.Current(),
				User: loginfile.ReadProfile(login.LoginDir()).User, Masters: login.Masters,
			})
		}
		const hint = "no logins; run `hearth login FILE` or `hearth dev`"
		return out.Print(s.Out, v, cmdutil.OrEmpty(s, len(v.Clusters), hint, func(w io.Writer) error {
			warnIfOverridden(s)
			t := cmdutil.NewTable(w, "NAME", "CURRENT", "USER", "MASTERS").Shorten("MASTERS")
			for _, c := range v.Clusters {
				mark := ""
				if c.Current {
					mark = "*"
				}
				t.Row(c.Name, mark, c.User, strings.Join(c.Masters, ","))
			}
			return t.Flush()
		}))
	}
	out.BindList(cmd)
	return cmd
}

// NewClusterUse returns the `hearth cluster use` command.
func NewClusterUse(s cmdutil.Streams) *cobra.Command {
	return &cobra.Command{
		Use:   "use NAME",
		Short: "Switch to another cluster that you are logged in to",
		Long: `Make a cluster from "hearth cluster list" the current one, in all your terminals and
scripts. To choose a cluster for one command, add --cluster NAME instead. For one
terminal or script, set HEARTH_CLUSTER.`,
		Example: "  hearth cluster use prod",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := config.FindLogins(s.Env).Use(args[0]); err != nil {
				return err
			}
			warnIfOverridden(s)
			return cmdutil.PrintLine(s, "the current cluster is %s", args[0])
		},
	}
}

// NewClusterCurrent returns the `hearth cluster current` command.
func NewClusterCurrent(s cmdutil.Streams) *cobra.Command {
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "current",
		Short: "Print which cluster your commands use",
		Long: `Print the name of the cluster that commands use in this environment, or its masters
if you have no login to it. This contacts no cluster.`,
		Example: "  export HEARTH_CLUSTER=$(hearth cluster current)   # keep a script on this cluster",
		Args:    cobra.NoArgs,
	}
	cmd.RunE = func(*cobra.Command, []string) error {
		conf, _, err := config.LoadClient("", s.Env, nil)
		if err != nil {
			return err
		}
		v := CurrentClusterView{Version: api.ViewVersion, Name: conf.Cluster, Masters: conf.Masters}
		return out.Print(s.Out, v, func(w io.Writer) error {
			_, err := fmt.Fprintln(w, cmp.Or(v.Name, strings.Join(v.Masters, ",")))
			return err
		})
	}
	out.Bind(cmd)
	return cmd
}

// warnIfOverridden warns if variables keep commands from using the current login.
func warnIfOverridden(s cmdutil.Streams) {
	logins := config.FindLogins(s.Env)
	current, err := logins.Read(logins.Current())
	used, _, _ := config.LoadClient("", s.Env, nil)
	if err == nil && used.TokenFile != current.TokenFile {
		_, _ = fmt.Fprintf(s.Err, "hearth: warning: the environment overrides your login to %s; "+
			"unset %s, %s, %s and %s\n",
			current.Cluster, config.EnvCluster, config.EnvMasters, config.EnvTLSDir, config.EnvTokenFile)
	}
}
