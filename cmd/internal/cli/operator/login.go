package operator

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

type loginFlags struct {
	masters           addresses
	caFile, tokenFile string
	timeout           time.Duration
	show              bool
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
		Use:   "login [FILE]",
		Short: "Log in to a cluster, and show how to connect a notebook",
		Long: `Verify the login file that "hearth user add" has written, and store its addresses,
CA and token in ~/.config/hearth/login (or below XDG_CONFIG_HOME). Other commands
then need no flags. The masters must use TLS and --tokens required.

Without FILE, pass --masters and --tls-ca-file, or omit them to replace only the
token. The token then comes from --token-file, standard input or a prompt.

Commands ignore the login if they name other masters or have TLS settings of
their own, and inside a cluster-mode driver.`,
		Example: "  hearth login ann.login\n" +
			"  hearth login --show\n" +
			"  hearth login --masters 10.0.0.1,10.0.0.2,10.0.0.3 --tls-ca-file ca.pem",
		Args: f.checkArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd.Context(), s, args) },
	}
	cmd.Flags().BoolVar(&f.show, "show", false, "verify and show the stored login instead of changing it")
	cmd.Flags().Var(&f.masters, "masters", "gRPC addresses of the masters, separated by commas")
	cmd.Flags().StringVar(&f.caFile, "tls-ca-file", "", "the cluster CA's certificates (PEM)")
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "access token file (mode 0600)")
	cmdutil.DurationVar(cmd.Flags(), &f.timeout, "timeout", cmdutil.DefaultTimeout, "maximum time to wait")
	return cmd
}

func (f *loginFlags) checkArgs(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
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
}

func (f *loginFlags) run(ctx context.Context, s cmdutil.Streams, args []string) error {
	dir, err := loginDir(s)
	if err != nil {
		return err
	}
	if dev := config.FindDevLogin(s.Env); f.show && len(f.masters) == 0 && dev.Running() {
		dir = dev.Dir
	}
	if len(args) == 0 {
		l, err := f.fromFlags(s, dir)
		if err != nil {
			return err
		}
		return f.logIn(ctx, s, dir, l)
	}
	if _, err := bundle.Open(args[0]); err == nil {
		return cmdutil.Usagef("login: %s is a cluster's directory: run hearth cluster login %[1]s", args[0])
	}
	file, err := loginfile.Read(args[0])
	if err != nil {
		return cmdutil.Usagef("login: %w", err)
	}
	if err := f.logInWith(ctx, s, dir, file); err != nil {
		return err
	}
	if info, err := os.Stat(args[0]); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o044 != 0 {
		_, _ = fmt.Fprintf(s.Err, "\nhearth: warning: %s has your token, "+
			"and other users may be able to read it: delete it\n", args[0])
	}
	return nil
}

func loginDir(s cmdutil.Streams) (string, error) {
	dir := config.LoginDir(s.Env)
	if dir == "" {
		return "", cmdutil.Usagef("login: no directory to store it in: set HOME or XDG_CONFIG_HOME")
	}
	return dir, nil
}

// logInWith is logIn for the content of a login file.
func (f *loginFlags) logInWith(ctx context.Context, s cmdutil.Streams, dir string, file loginfile.File) error {
	temp, err := os.MkdirTemp("", "hearth-login-")
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	defer func() { _ = os.RemoveAll(temp) }()
	l, err := f.fromFile(file, temp)
	if err != nil {
		return cmdutil.Usagef("login: %w", err)
	}
	return f.logIn(ctx, s, dir, l)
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
	l.token = file.Token
	l.profile = loginfile.Profile{User: file.User, Role: file.Role, Connect: file.Connect, Web: file.Web}
	l.conf, err = f.cluster(config.ClientConfig{Masters: file.Masters, TLS: config.TLS{CAFile: caFile}})
	return l, err
}

// fromFlags completes the flags from the login in dir.
func (f *loginFlags) fromFlags(s cmdutil.Streams, dir string) (l candidate, err error) {
	old, err := config.ReadLogin(dir)
	if err != nil {
		return l, err
	}
	l.conf, err = f.cluster(old)
	if err != nil {
		return l, err
	}
	switch {
	case f.show:
		l.token, err = config.ReadToken(old.TokenFile)
	case f.tokenFile != "":
		l.token, err = config.ReadToken(f.tokenFile)
	default:
		l.token, err = askToken(s)
	}
	if err != nil {
		return l, cmdutil.Usagef("login: %w", err)
	}
	if before, _ := config.ReadToken(old.TokenFile); before == l.token {
		l.profile = loginfile.ReadProfile(dir)
	} else if len(f.masters) == 0 { // the same cluster, but perhaps another user
		l.profile = loginfile.ReadProfile(dir)
		l.profile.User, l.profile.Role = "", model.RoleNone
	}
	return l, nil
}

// logIn replaces the login in dir only if the masters accept l.
func (f *loginFlags) logIn(ctx context.Context, s cmdutil.Streams, dir string, l candidate) error {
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
	if !f.show {
		if err = config.SaveLogin(dir, l.conf.Masters, l.conf.TLS.CAFile, l.token); err == nil {
			err = l.profile.Save(dir)
		}
		if err != nil {
			return fmt.Errorf("store the login in %s: %w", dir, err)
		}
	}
	now, _, _ := config.LoadCLI("", s.Env, nil)
	switch {
	case now.Login && now.LoginDir() != dir && now.LoginDir() == config.FindDevLogin(s.Env).Dir:
		_, _ = fmt.Fprintln(s.Err, "hearth: warning: commands use hearth dev instead of this login until you stop it")
	case !now.Login || !strings.HasPrefix(now.TokenFile, dir):
		_, _ = fmt.Fprintf(s.Err, "hearth: warning: the environment overrides this login; unset %s, %s and %s\n",
			config.EnvMasters, config.EnvTLSDir, config.EnvTokenFile)
	}
	text := "logged in to " + strings.Join(l.conf.Masters, ",")
	if l.profile.User != "" {
		text += fmt.Sprintf(" as %s (%s)", l.profile.User, l.profile.Role)
	}
	_, _ = fmt.Fprintf(s.Out, "%s with %s\n", safetext.Line(text), model.HashBearer(l.token).ID())
	return printNextSteps(ctx, s, dir, cluster)
}

// cluster returns the masters and the CA of the flags, or else those of old.
func (f *loginFlags) cluster(old config.ClientConfig) (config.ClientConfig, error) {
	masters := cmp.Or(f.masters.String(), strings.Join(old.Masters, ","))
	caFile := cmp.Or(f.caFile, old.TLS.CAFile)
	if masters == "" || caFile == "" {
		return old, cmdutil.Usagef("login: ask an operator for a login file; " +
			"without one, --masters and --tls-ca-file are required")
	}
	flags := pflag.NewFlagSet("login", pflag.ContinueOnError)
	config.BindClientFlags(flags)
	if err := flags.Parse([]string{"--masters", masters, "--tls-ca-file", caFile}); err != nil {
		return old, err
	}
	conf, _, err := config.LoadClient("", nil, flags)
	return conf, err
}

// promptHidden reads a line without echo if standard input is a terminal. The line is empty on EOF or Ctrl-C.
func promptHidden(s cmdutil.Streams, prompt string) (line string, isTerminal bool, err error) {
	in, ok := s.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", false, nil
	}
	// In raw mode Ctrl-C ends the read, so the terminal is always restored.
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", true, err
	}
	defer func() { _ = term.Restore(int(in.Fd()), before) }()
	line, _ = term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{byteReader{in}, s.Err}, "").ReadPassword(prompt)
	if discardPasted(in) || utf8.RuneCountInString(line) >= maxPromptRunes {
		return "", true, cmdutil.Usagef("the prompt takes one line of under %d characters; "+
			"add <FILE to the command instead", maxPromptRunes)
	}
	return line, true, nil
}

const (
	maxPromptRunes = 4096                   // term.Terminal drops the rest of a line
	pasteGap       = 100 * time.Millisecond // a pause that ends pasted text
)

// byteReader keeps term.Terminal from reading beyond the first line.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }

// discardPasted consumes pending input, which the shell would run, and reports whether it had any text.
func discardPasted(terminal *os.File) (found bool) {
	fd := int(terminal.Fd())
	for buf := make([]byte, maxPromptRunes); ; {
		// On macOS, poll(2) does not support devices.
		var readable unix.FdSet
		readable.Set(fd)
		timeout := unix.NsecToTimeval(pasteGap.Nanoseconds())
		ready, err := unix.Select(fd+1, &readable, nil, nil, &timeout)
		if errors.Is(err, unix.EINTR) {
			continue
		} else if ready <= 0 {
			return found
		}
		n, err := terminal.Read(buf)
		if err != nil {
			return found
		}
		found = found || strings.TrimSpace(string(buf[:n])) != ""
	}
}

// askToken reads a token from standard input. On a terminal it prompts and turns off the echo.
func askToken(s cmdutil.Streams) (model.Secret, error) {
	line, prompted, err := promptHidden(s, "Token: ")
	if err != nil {
		return "", fmt.Errorf("prompt for the token: %w", err)
	}
	if !prompted {
		line, _ = bufio.NewReader(io.LimitReader(s.In, model.MaxBearerBytes)).ReadString('\n')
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
	return &cobra.Command{
		Use:   "logout",
		Short: "Remove the stored login",
		Long: `Remove what "hearth login" stored. The token stays valid until it expires or an
operator revokes it.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if config.FindDevLogin(s.Env).Running() {
				return cmdutil.Usagef("logout: commands use hearth dev, which needs no logout; " +
					"to remove your login to another cluster, stop hearth dev first")
			}
			if err := os.RemoveAll(config.LoginDir(s.Env)); err != nil {
				return fmt.Errorf("remove the login: %w", err)
			}
			_, err := fmt.Fprintln(s.Out, "logged out")
			return err
		},
	}
}
