package user

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

const (
	defaultTokenLife = 30 * model.Day
	expiresUsage     = "token lifetime or end date, measured by the cluster clock; 0 never expires"
)

// TokensView is the output of `hearth operator token list -o json`.
type TokensView struct {
	Version int             `json:"version"`
	Tokens  []api.TokenView `json:"tokens"`
}

// TokenCreatedView is the output of `hearth operator token create -o json`. Token is empty with --out.
type TokenCreatedView struct {
	Version int           `json:"version"`
	ID      model.TokenID `json:"id"`
	Name    string        `json:"name"`
	Role    model.Role    `json:"role"`
	File    string        `json:"file"`
	Token   string        `json:"token"`
}

// NewToken returns the `hearth operator token` command.
func NewToken(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage access tokens for programs and scripts",
		Long: `A token identifies a user and grants one role:

  viewer      read cluster state, but not other users' command lines and logs
  submitter   also submit jobs and kill their own
  operator    full access

Store a token with "hearth login", or pass it with --token-file, with
HEARTH_TOKEN_FILE or as an HTTP bearer token. For people, see "hearth user".

If the masters run with --tokens required, every client needs one. The first
leader writes the initial token to operator.token in its data directory. A
master's TLS certificate also grants the operator role.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTokenCreate(s), newTokenList(s), newTokenRevoke(s))
	return cmd
}

func newTokenCreate(s cmdutil.Streams) *cobra.Command {
	var role, name, out string
	var life time.Duration
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a token",
		Long: `Create a token. The secret is generated locally and shown only once; the cluster
stores its hash. Like "hearth user add", it refuses a name that has no token but
has been used before, because its holder can read the earlier logs and files.`,
		Example: "  hearth operator token create --role submitter --user ann --out ann.token\n" +
			"  hearth operator token create --role viewer --user prometheus --expires 0 --out prometheus.token",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return errors.New("takes only flags: name the token's owner with --user")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "viewer, submitter or operator")
	cmd.Flags().StringVar(&name, "user", "", "user name, which owns the token's jobs and appears in the audit log")
	cmdutil.ExpiresVar(cmd.Flags(), &life, defaultTokenLife, expiresUsage)
	cmd.Flags().StringVar(&out, "out", "", "write the secret to this new file (mode 0600) instead of stdout")
	samePerson := cmd.Flags().Bool("same-person", false,
		"the token is for the person who has got this name from single sign-on")
	reuse := cmd.Flags().Bool("reuse-name", false, reuseNameUsage)
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		req, secret, err := GenerateToken(name, role, life)
		if err != nil {
			return nil, nil, err
		}
		// An operator can read everything under any name.
		if !*reuse && !*samePerson && req.Role != model.RoleOperator {
			if err := checkCurrentOrUnused(ctx, c, name); err != nil {
				return nil, nil, err
			}
		}
		req.SamePerson = *samePerson
		if err := createToken(ctx, c, req, out, secret); err != nil {
			return nil, nil, err
		}
		v := TokenCreatedView{Version: api.ViewVersion, ID: req.Hash.ID(), Name: name, Role: req.Role, File: out}
		if out == "" {
			v.Token = secret.Reveal()
		}
		return v, func(w io.Writer) error { return tokenCreated(w, v) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// GenerateToken validates the flags that describe a token, and generates its secret.
func GenerateToken(name, role string, life time.Duration) (req api.CreateTokenRequest, secret model.Secret, err error) {
	r, err := model.ParseRole(strings.ToLower(role))
	if err != nil {
		return req, "", cmdutil.Usagef("--role: %w", err)
	}
	if err := model.ValidTokenName(name); err != nil {
		return req, "", cmdutil.Usagef("--user: %w", err)
	}
	if life != 0 && life.Milliseconds() == 0 {
		return req, "", cmdutil.Usagef("--expires %s: must be 0 (never) or at least 1s", life)
	}
	secret, err = model.NewBearer(rand.Reader)
	req = api.CreateTokenRequest{Name: name, Role: r, Hash: model.HashBearer(secret), LifetimeMs: life.Milliseconds()}
	return req, secret, err
}

// IsOperator reports whether t is an active token with the operator's role.
func IsOperator(t api.TokenView) bool { return t.Active && t.Role == model.RoleOperator }

// createToken saves the secret before it registers the token, so that a failed write cannot leave a
// valid token whose secret is lost.
func createToken(
	ctx context.Context, c *cmdutil.Session, req api.CreateTokenRequest, out string, secret model.Secret,
) error {
	if out != "" {
		if err := writeToken(out, secret); err != nil {
			return err
		}
	}
	err := c.CreateToken(ctx, req)
	if err != nil && out != "" && !errors.Is(err, model.ErrOutcomeUnknown) {
		return errors.Join(err, os.Remove(out))
	}
	return err
}

func writeToken(path string, secret model.Secret) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return cmdutil.Usagef("--out %s: file already exists", path)
	}
	if err != nil {
		return fmt.Errorf("create token file: %w", err)
	}
	_, werr := f.WriteString(secret.Reveal() + "\n")
	if err := errors.Join(werr, f.Chmod(0o600), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write token file: %w", err), os.Remove(path))
	}
	return nil
}

func tokenCreated(w io.Writer, v TokenCreatedView) error {
	text := v.Token
	if v.File != "" {
		text = fmt.Sprintf("%s for %s (%s) written to %s", v.ID, v.Name, v.Role, v.File)
	}
	if _, err := fmt.Fprintln(w, text); err != nil {
		return fmt.Errorf("print token: %w", err)
	}
	return nil
}

func newTokenList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List tokens",
		Args:  cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only tokens of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		list, err := c.Tokens(ctx)
		if err != nil {
			return nil, nil, err
		}
		list = slices.DeleteFunc(list, func(x api.TokenView) bool { return user.Excludes(x.Name) })
		v := TokensView{Version: api.ViewVersion, Tokens: list}
		const hint = "no tokens; create one with `hearth operator token create`, or with `hearth user add`"
		return v, cmdutil.OrEmpty(s, len(list), hint, func(w io.Writer) error { return tokenTable(w, list) }), nil
	}
	return cmdutil.ListCommand(s, cmd, call)
}

func tokenTable(w io.Writer, list []api.TokenView) error {
	t := cmdutil.NewTable(w, "TOKEN", "USER", "ROLE", "EXPIRES", "CREATED", "BY").
		Spare("BY", "CREATED").Abbreviate("USER")
	for _, tok := range list {
		t.Row(tok.ID, tok.Name, tok.Role, expiry(tok), cmdutil.Time(tok.CreatedAt), tok.CreatedBy)
	}
	return t.Flush()
}

func expiry(tok api.TokenView) string {
	switch {
	case !tok.Active:
		return "expired"
	case tok.ExpiresAt == "":
		return "never"
	}
	left := time.Duration(tok.ExpiresIn) * time.Millisecond
	if left > time.Hour { // so that a new token shows the lifetime that it was given
		left = left.Round(time.Minute)
	}
	text := "in " + cmdutil.Span(left)
	from, _ := time.Parse(time.RFC3339, tok.CreatedAt)
	until, _ := time.Parse(time.RFC3339, tok.ExpiresAt)
	if model.ExpiresSoon(tok.ExpiresIn, until.Sub(from).Milliseconds()) {
		text += " (soon)"
	}
	return text
}

func newTokenRevoke(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke TOKEN...",
		Short: "Revoke tokens",
		Long: `Revoke tokens by ID or unique prefix, as shown by "hearth operator token list".
Never pass the secret.

This also ends the token's Spark secret, and fails the client-mode Spark
applications that use it. They keep running if the token only expires.

If the user has no valid token left, their saved Spark Connect properties are
removed. To keep them, create the new token first.`,
		Example: "  hearth operator token revoke token-0123456789ab",
		Args:    cobra.MinimumNArgs(1),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		list, err := c.Tokens(ctx)
		if err != nil {
			return nil, nil, err
		}
		names := make([]string, 0, len(args))
		for _, arg := range args {
			id, err := resolveToken(list, arg)
			if err != nil {
				return nil, nil, err
			}
			names = append(names, string(id))
		}
		for _, id := range names {
			if err := c.RevokeToken(ctx, model.TokenID(id)); err != nil {
				return nil, nil, err
			}
		}
		return cmdutil.Done("revoked %s", strings.Join(names, ", "))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// resolveToken resolves a token ID or unique prefix.
func resolveToken(list []api.TokenView, arg string) (model.TokenID, error) {
	var found []model.TokenID
	for _, t := range list {
		if strings.HasPrefix(string(t.ID), arg) {
			found = append(found, t.ID)
		}
	}
	switch {
	case strings.HasPrefix(arg, "hearth_"):
		return "", cmdutil.Usagef("do not pass a token secret on the command line; " +
			"use the ID from hearth operator token list")
	case len(found) == 0:
		return "", fmt.Errorf("%w: token %q", model.ErrNotFound, arg)
	case len(found) > 1:
		return "",
			cmdutil.Usagef("prefix %q matches %d tokens, including %s and %s", arg, len(found), found[0], found[1])
	}
	return found[0], nil
}
