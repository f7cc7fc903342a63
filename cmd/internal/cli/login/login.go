package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	loginNameUsage = "name of the login (default: the cluster's own name)"
	loginYesUsage  = "replace the CA or user of a stored login without a prompt"
)

type loginFlags struct {
	name              string // of the login; see nameFor
	forDev            bool
	masters           addresses
	caFile, tokenFile string
	timeout           time.Duration
	show              bool
	yes               bool
	madeToken         bool   // set by `hearth cluster login`
	signOnURL         string // set by signIn
	confirmed         string // the login whose CA the user has agreed to replace
}

// addresses is the --masters of other commands, without its default.
type addresses []string

func (*addresses) Type() string { return "addresses" }

func (a *addresses) String() string { return strings.Join(*a, ",") }

func (a *addresses) Set(text string) error {
	*a = append(*a, text)
	return nil
}

// NewLogin returns the `hearth login` command.
func NewLogin(s cmdutil.Streams) *cobra.Command {
	var f loginFlags
	cmd := &cobra.Command{
		Use:   "login [HOST | URL | FILE]",
		Short: "Log in to a cluster, and show how to connect a notebook",
		Long: `Store a cluster's addresses, CA and a token in ~/.config/hearth (or below
XDG_CONFIG_HOME), under the cluster's name. The masters must use TLS and --tokens
required. If the cluster has single sign-on, pass the host or URL of its web UI,
and open the printed link in any browser. Without a port, 443 and 8080 are tried.
Otherwise pass the file of "hearth user add".

Your first login becomes the current cluster, which commands use without flags.
A login to another cluster does not change that: switch with "hearth cluster use".
A login asks before it replaces the CA or the user that is stored for a cluster.

Without an argument, a login from single sign-on signs in again. For any other,
pass --masters and --tls-ca-file, or omit them to replace only the token. The
token then comes from --token-file, standard input or a prompt.`,
		Example: "  hearth login hearth.example.org\n" +
			"  hearth login ann.login\n" +
			"  hearth login --show\n" +
			"  hearth login --masters 10.0.0.1,10.0.0.2,10.0.0.3 --tls-ca-file ca.pem",
		Args: f.checkArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd.Context(), s, args) },
	}
	cmd.Flags().BoolVar(&f.show, "show", false, "verify and show the stored login instead of changing it")
	cmd.Flags().StringVar(&f.name, "cluster", "", loginNameUsage)
	cmd.Flags().BoolVar(&f.yes, "yes", false, loginYesUsage)
	cmd.Flags().Var(&f.masters, "masters", "gRPC addresses of the masters, separated by commas")
	cmd.Flags().StringVar(&f.caFile, "tls-ca-file", "", "the cluster CA's certificates (PEM)")
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "access token file (mode 0600)")
	cmdutil.DurationVar(cmd.Flags(), &f.timeout, "timeout", cmdutil.DefaultTimeout, "maximum time to wait")
	return cmd
}

func (f *loginFlags) checkArgs(cmd *cobra.Command, args []string) error {
	for _, arg := range slices.DeleteFunc(slices.Clone(args), isURL) {
		// Any other error would print the token.
		if _, err := os.Stat(arg); err != nil && strings.Contains(filepath.Base(arg), "hearth_") {
			return errors.New("takes a login file; other users can see a token on the command line")
		}
	}
	credentials := f.caFile != "" || f.tokenFile != ""
	changesLogin := credentials || len(args) > 0
	switch {
	case f.show && changesLogin:
		return errors.New("--show takes no login file, --tls-ca-file or --token-file")
	case len(args) == 1 && isAddress(args[0]):
		if f.tokenFile != "" {
			return errors.New("single sign-on creates the token: omit --token-file")
		}
	case credentials && len(args) > 0:
		return errors.New("a login file has the CA and the token: omit --tls-ca-file and --token-file")
	}
	return cobra.MaximumNArgs(1)(cmd, args)
}

// candidate is a login that has yet to be verified.
type candidate struct {
	conf    config.ClientConfig
	token   model.Secret
	profile loginfile.Profile
	isFile  bool // it comes from a login file or a sign-in, so somebody else has chosen the token
}

func (f *loginFlags) run(ctx context.Context, s cmdutil.Streams, args []string) error {
	if err := checkHome(s); err != nil {
		return err
	}
	if len(args) == 0 {
		return f.renew(ctx, s)
	}
	if isAddress(args[0]) {
		return f.signIn(ctx, s, args[0])
	}
	if _, err := bundle.Open(args[0]); err == nil {
		return cmdutil.Usagef("login: %s is a cluster's directory: run hearth cluster login %[1]s", args[0])
	}
	file, err := loginfile.Read(args[0])
	if err != nil {
		return cmdutil.Usagef("login: %w", err)
	}
	if err := f.logInWith(ctx, s, file); err != nil {
		return err
	}
	if info, err := os.Stat(args[0]); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o044 != 0 {
		_, _ = fmt.Fprintf(s.Err, "\nhearth: warning: %s has your token, "+
			"and other users may be able to read it: delete it\n", args[0])
	}
	return nil
}

// renew logs in without an argument: in the same way as last time, unless the flags say otherwise.
func (f *loginFlags) renew(ctx context.Context, s cmdutil.Streams) error {
	old, err := storedLogin(s, f.name, "")
	namesNothing := f.tokenFile == "" && len(f.masters) == 0 && !f.show
	if err == nil && namesNothing {
		if address := loginfile.ReadProfile(old.LoginDir()).SignOn; address != "" {
			f.name = old.Cluster
			return f.signIn(ctx, s, address)
		}
	}
	l, err := f.fromFlags(s)
	if err != nil {
		return err
	}
	return f.logIn(ctx, s, l)
}

func checkHome(s cmdutil.Streams) error {
	if config.FindLogins(s.Env) == (config.Logins{}) {
		return cmdutil.Usagef("login: no directory to store it in: set HOME or XDG_CONFIG_HOME")
	}
	return nil
}

// logInWith is logIn for the content of a login file.
func (f *loginFlags) logInWith(ctx context.Context, s cmdutil.Streams, file loginfile.File) error {
	temp, err := os.MkdirTemp("", "hearth-login-")
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	defer func() { _ = os.RemoveAll(temp) }()
	l, err := f.fromFile(file, temp)
	if err != nil {
		return cmdutil.Usagef("login: %w", err)
	}
	return f.logIn(ctx, s, l)
}

// fromFile writes the certificates of a login file to temp, because a client loads them from files.
func (f *loginFlags) fromFile(file loginfile.File, temp string) (l candidate, err error) {
	caFile := filepath.Join(temp, "ca.pem")
	if err = os.WriteFile(caFile, []byte(file.CA), 0o600); err == nil && file.Revoked != "" {
		err = os.WriteFile(filepath.Join(temp, tlsconf.RevokedFile), []byte(file.Revoked), 0o600)
	}
	if err != nil {
		return l, err
	}
	l.token, l.isFile = file.Token, true
	l.profile = loginfile.Profile{
		User: file.User, Role: file.Role, Connect: file.Connect, Web: file.Web, SignOn: f.signOnURL,
	}
	l.conf, err = f.cluster(config.ClientConfig{Masters: file.Masters, TLS: config.TLS{CAFile: caFile}})
	return l, err
}

// storedLogin returns the login that a command with these values of --cluster and --masters would use. If variables
// choose a cluster without a login, it returns the current login.
func storedLogin(s cmdutil.Streams, name, masters string) (config.ClientConfig, error) {
	logins, env := config.FindLogins(s.Env), s.Env
	if name != "" {
		return logins.Read(name)
	}
	if masters != "" {
		env = append(slices.Clip(env), config.EnvName("client.masters")+"="+masters)
	}
	conf, _, err := config.LoadClient("", env, nil)
	if err != nil {
		return conf, err
	}
	name = cmp.Or(conf.Cluster, logins.Current())
	if name == "" {
		return config.ClientConfig{}, cmdutil.Usagef("you have no current login: see `hearth cluster list`")
	}
	return logins.Read(name)
}

// fromFlags completes the flags from the stored login.
func (f *loginFlags) fromFlags(s cmdutil.Streams) (l candidate, err error) {
	old, err := storedLogin(s, f.name, f.masters.String())
	if err != nil && f.show { // otherwise the flags may be enough
		return l, err
	}
	l.conf, err = f.cluster(old)
	if err != nil {
		return l, err
	}
	isOther := func(addr string) bool { return !slices.Contains(old.Masters, addr) }
	switch {
	case f.show && slices.ContainsFunc(l.conf.Masters, isOther):
		return l, cmdutil.Usagef("login: --masters %s: not the masters of your login %s", &f.masters, old.Cluster)
	case f.show:
		l.conf.Cluster = old.Cluster
	case len(f.masters) == 0 && old.Cluster == config.DevCluster: // the token is meant for another cluster
		return l, errDevName()
	case len(f.masters) == 0:
		f.name = old.Cluster
	}
	switch {
	case f.show:
		l.token, err = config.ReadToken(old.TokenFile)
	case f.tokenFile != "":
		l.token, err = config.ReadToken(f.tokenFile)
	default:
		l.token, err = AskToken(s)
	}
	if err != nil {
		return l, cmdutil.Usagef("login: %w", err)
	}
	if before, _ := config.ReadToken(old.TokenFile); before == l.token {
		l.profile = loginfile.ReadProfile(old.LoginDir())
	} else if len(f.masters) == 0 { // the same cluster, but perhaps another user
		l.profile = loginfile.ReadProfile(old.LoginDir())
		l.profile.User, l.profile.Role, l.profile.SignOn = "", model.RoleNone, ""
	}
	return l, nil
}

// logIn stores l only if the masters accept it.
func (f *loginFlags) logIn(ctx context.Context, s cmdutil.Streams, l candidate) error {
	c, err := cmdutil.NewSession(s, l.conf, l.token) //nolint:contextcheck // the session lasts until Close
	if err != nil {
		return err
	}
	statusCtx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	cluster, err := c.Status(statusCtx)
	_ = c.Close()
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	name := l.conf.Cluster
	if !f.show {
		if l.isFile && l.profile.User != cluster.Caller {
			return fmt.Errorf("login: %w: this login claims to be for %.64q, but its token belongs to %.64q, who "+
				"would get your secrets and jobs: tell an operator", model.ErrRejected, l.profile.User, cluster.Caller)
		}
		l.profile.ClusterID = cluster.Cluster
		name, err = f.store(s, l)
		if err != nil {
			return err
		}
	}
	text := fmt.Sprintf("logged in to %s at %s", name, strings.Join(l.conf.Masters, ","))
	if l.profile.User != "" {
		text += fmt.Sprintf(" as %s (%s)", l.profile.User, l.profile.Role)
	}
	_, _ = fmt.Fprintf(s.Out, "%s with %s\n", safetext.Line(text), model.HashBearer(l.token).ID())
	defer warnIfNotCurrent(s, name) // last, where it is seen
	return printNextSteps(ctx, s, name, cluster)
}

func (f *loginFlags) store(s cmdutil.Streams, l candidate) (name string, err error) {
	logins := config.FindLogins(s.Env)
	name, err = f.nameFor(logins, l)
	if err != nil {
		return "", err
	}
	if err := f.confirmCA(s, name, l.conf); err != nil {
		return "", err
	}
	if err := f.confirmUser(s, name, l); err != nil {
		return "", err
	}
	if err = logins.Save(name, l.conf.Masters, l.conf.TLS.CAFile, l.token); err == nil {
		err = l.profile.Save(logins.Dir(name))
	}
	if err != nil {
		return "", fmt.Errorf("store the login in %s: %w", logins.Dir(name), err)
	}
	return name, nil
}

func warnIfNotCurrent(s cmdutil.Streams, name string) {
	current := config.FindLogins(s.Env).Current()
	if current == name || current == "" {
		warnIfOverridden(s)
		return
	}
	_, _ = fmt.Fprintf(s.Err, `
hearth: warning: your current cluster is still %s. To use %s:
  in one command     --cluster %[2]s
  in one terminal    export HEARTH_CLUSTER=%[2]s
  everywhere         hearth cluster use %[2]s
`, current, name)
}

// cluster returns the masters and the CA of the flags, or else those of old.
func (f *loginFlags) cluster(old config.ClientConfig) (config.ClientConfig, error) {
	masters := cmp.Or(f.masters.String(), strings.Join(old.Masters, ","))
	caFile := cmp.Or(f.caFile, old.TLS.CAFile)
	if masters == "" || caFile == "" {
		return old, cmdutil.Usagef("login: pass the URL of a cluster with single sign-on, or ask an operator for a " +
			"login file; without one, --masters and --tls-ca-file are required")
	}
	flags := pflag.NewFlagSet("login", pflag.ContinueOnError)
	config.BindClientFlags(flags)
	if err := flags.Parse([]string{"--masters", masters, "--tls-ca-file", caFile}); err != nil {
		return old, err
	}
	conf, _, err := config.LoadClient("", nil, flags)
	return conf, err
}

// AskToken reads a token from standard input. On a terminal it prompts and turns off the echo.
func AskToken(s cmdutil.Streams) (model.Secret, error) {
	line, prompted, err := cmdutil.PromptHidden(s, "Token: ")
	if err != nil {
		return "", fmt.Errorf("prompt for the token: %w", err)
	}
	if !prompted {
		lines := usertext.NewScanner(s.In)
		lines.Scan() // without a line, the text is empty
		line = lines.Text()
	}
	line = strings.TrimSpace(line)
	if line == "" {
		return "", cmdutil.Usagef("no token given: pass a login file or --token-file, or write it to standard input")
	}
	token, err := model.ParseBearer(line)
	if err != nil {
		return "", fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return token, nil
}

// NewLogout returns the `hearth logout` command.
func NewLogout(s cmdutil.Streams) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "logout",
		Short: "Remove a stored login",
		Long: `Remove your login to the current cluster, or to that of --cluster or HEARTH_CLUSTER.
No other cluster becomes current in its place. The token stays valid until it
expires or an operator revokes it.`,
		Example: "  hearth logout\n  hearth logout --cluster staging",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().StringVar(&name, "cluster", "", "name of the login (default: the current one)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		logins := config.FindLogins(s.Env)
		if !cmd.Flags().Changed("cluster") {
			name = cmp.Or(config.Getenv(s.Env, config.EnvCluster), logins.Current())
		}
		switch {
		case name == "" && len(logins.All()) == 0:
			return cmdutil.PrintLine(s, "you are not logged in")
		case name == "":
			return cmdutil.Usagef("logout: name a cluster from `hearth cluster list` with --cluster")
		case name == config.DevCluster && logins.DevRunning():
			return cmdutil.Usagef("logout: only `hearth dev` can log you in to dev again, so stop hearth dev first, " +
				"or name another cluster with --cluster")
		}
		if err := logins.Remove(name); err != nil {
			return fmt.Errorf("logout: %w", err)
		}
		return cmdutil.PrintLine(s, "logged out of %s", name)
	}
	return cmd
}
