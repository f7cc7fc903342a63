package user

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// UsersView is the output of `hearth user list -o json`.
type UsersView struct {
	Version int        `json:"version"`
	Users   []UserView `json:"users"`
}

// UserView is a name that has tokens, or an identity for single sign-on.
type UserView struct {
	Name     string          `json:"name"`
	Groups   []string        `json:"groups"`
	Tokens   []api.TokenView `json:"tokens"`
	Identity *model.Identity `json:"identity,omitempty"`
}

// NewUser returns the `hearth user` command.
func NewUser(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "user",
		Short:   "Add, list and remove users",
		Long:    "A user is a name that has access tokens. These commands need the role operator.",
		Example: "  hearth user add ann\n  hearth user remove ann",
		Args:    cobra.NoArgs,
	}
	cmd.AddCommand(newUserAdd(s), newUserRenew(s), newUserLink(s), newUserList(s), newUserRemove(s))
	return cmd
}

func oneUser(cmd *cobra.Command, args []string) error {
	if err := cmdutil.Takes(1, "one user name, as in `"+cmd.CommandPath()+" ann`")(cmd, args); err != nil {
		return err
	}
	return model.ValidTokenName(args[0])
}

func newUserAdd(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a user and write their login file",
		Long: `Create a token, and write it to NAME.login with the cluster's addresses and CA.
Send that file privately; the user runs "hearth login NAME.login".

Their work runs under the Unix account NAME on workers that have one, and under an
account of its own on the others. A name that has been used before is refused,
because its holder can read the earlier logs and files.`,
		Example: "  hearth user add ann --group analysts\n  hearth user add airflow --expires 0",
		Args:    oneUser,
	}
	var f issueFlags
	f.bind(cmd, "submitter")
	cmd.Flags().StringSliceVar(&f.groups, "group", nil, "groups to join, which are created if necessary")
	reuse := cmd.Flags().Bool("reuse-name", false, reuseNameUsage)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		name := args[0]
		if err := checkNotSystemAccount(name); err != nil {
			return nil, nil, err
		}
		u, err := readUser(ctx, c, name, readTokens, readCluster)
		if err != nil {
			return nil, nil, err
		}
		if _, signsOn := u.settings.Identity(name); signsOn {
			return nil, nil, fmt.Errorf("%w: user %s exists, and uses single sign-on: choose another name",
				model.ErrRejected, name)
		}
		if len(u.tokens) > 0 {
			return nil, nil, fmt.Errorf("%w: user %s exists: for a new login file, run hearth user renew %[2]s",
				model.ErrRejected, name)
		}
		if !*reuse {
			if err := checkUnused(ctx, c, name); err != nil {
				return nil, nil, err
			}
		}
		f.role = cmp.Or(f.role, string(model.RoleSubmitter))
		return f.issue(ctx, s, c, u)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newUserRenew(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "renew NAME",
		Short: "Write a login file with a new token for an existing user",
		Long: `Create another token for a user, and write it to NAME.login. Their other tokens
stay valid until they expire or you revoke them, so running work is not affected.`,
		Example: "  hearth user renew ann",
		Args:    oneUser,
	}
	var f issueFlags
	f.bind(cmd, "that of the user's tokens")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		u, err := readUser(ctx, c, args[0], readTokens, readCluster)
		if err != nil {
			return nil, nil, err
		}
		roles := rolesOf(u.tokens)
		_, signsOn := u.settings.Identity(u.name)
		switch {
		case len(roles) == 0 && !signsOn:
			return nil, nil, fmt.Errorf("%w: user %s: see hearth user list, or run hearth user add",
				model.ErrNotFound, u.name)
		case f.role != "":
		case len(roles) == 0:
			return nil, nil, cmdutil.Usagef("%s has no token from which to take the role: pass --role", u.name)
		case len(roles) > 1:
			return nil, nil, cmdutil.Usagef("%s has the roles %s: choose one with --role",
				u.name, strings.Join(roles, " and "))
		default:
			f.role = roles[0]
		}
		return f.issue(ctx, s, c, u)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// rolesOf returns the roles of the valid tokens or, if there is none, of the expired ones.
func rolesOf(tokens []api.TokenView) (roles []string) {
	anyValid := slices.ContainsFunc(tokens, func(t api.TokenView) bool { return t.Active })
	for _, t := range tokens {
		if t.Active == anyValid {
			roles = append(roles, string(t.Role))
		}
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// issueFlags are the flags of the commands that write a login file.
type issueFlags struct {
	role, out, connect string
	life               time.Duration
	groups             []string
}

func (f *issueFlags) bind(cmd *cobra.Command, defaultRole string) {
	flags := cmd.Flags()
	flags.StringVar(&f.role, "role", "", "viewer, submitter or operator (default: "+defaultRole+")")
	cmdutil.ExpiresVar(flags, &f.life, defaultTokenLife, expiresUsage)
	flags.StringVar(&f.out, "out", "", "new file to write (default: NAME.login)")
	flags.StringVar(&f.connect, "connect", "",
		"`HOST:PORT` of Spark Connect (default: as in your login, or port "+cmdutil.UsualConnectPort+" of a master)")
}

// issue writes the file first and creates the token last, so that the command can be repeated after a failure.
func (f *issueFlags) issue(
	ctx context.Context, s cmdutil.Streams, c *cmdutil.Session, u *userState,
) (any, func(io.Writer) error, error) {
	req, secret, err := GenerateToken(u.name, f.role, f.life)
	if err != nil {
		return nil, nil, err
	}
	req.SamePerson = u.settings.Unlinked(u.name) // only `user renew` accepts such a user
	join := map[string]string{}
	for _, group := range f.groups {
		if err := model.ValidGroupName(group); err != nil {
			return nil, nil, err
		}
		join[model.GroupSetting(group, model.GroupMember, u.name)] = "true"
	}
	file, err := f.describeCluster(s, c, u.cluster)
	if err != nil {
		return nil, nil, err
	}
	file.User, file.Role, file.Token = u.name, req.Role, secret
	path := cmp.Or(f.out, u.name+".login")
	if err := file.Write(path); errors.Is(err, fs.ErrExist) {
		return nil, nil, cmdutil.Usagef("%s already exists: delete it, or pass --out", path)
	} else if err != nil {
		return nil, nil, err
	}
	if len(join) > 0 {
		err = c.SetSettings(ctx, join)
	}
	if err == nil {
		if err = c.CreateToken(ctx, req); errors.Is(err, model.ErrOutcomeUnknown) {
			return nil, nil, fmt.Errorf("%w; %s works if hearth operator token list shows %s",
				err, path, req.Hash.ID())
		}
	}
	if err != nil {
		return nil, nil, errors.Join(err, os.Remove(path))
	}
	v := TokenCreatedView{Version: api.ViewVersion, ID: req.Hash.ID(), Name: u.name, Role: req.Role, File: path}
	return v, func(w io.Writer) error { return f.print(w, v, u) }, nil
}

func (f *issueFlags) print(w io.Writer, v TokenCreatedView, u *userState) error {
	facts := []string{string(v.Role)}
	if groups := slices.Concat(u.settings.GroupsOf(u.name), f.groups); len(groups) > 0 {
		slices.Sort(groups)
		facts = append(facts, "member of "+strings.Join(slices.Compact(groups), ", "))
	}
	if f.life > 0 {
		facts = append(facts, "expires on "+time.Now().Add(f.life).Format(time.DateOnly))
	}
	_, _ = fmt.Fprintf(w, "wrote %s for %s (%s)\n", v.File, v.Name, strings.Join(facts, "; "))
	for _, t := range u.tokens {
		if t.Active {
			_, _ = fmt.Fprintf(w, "An earlier %s token is still valid. To end it: hearth operator token revoke %s\n",
				t.Role, t.ID)
		}
	}
	_, err := fmt.Fprintf(w, "Send the file privately, and delete your copy. They run: hearth login %s\n",
		filepath.Base(v.File))
	return err
}

// describeCluster returns a login file without a user.
func (f *issueFlags) describeCluster(
	s cmdutil.Streams, c *cmdutil.Session, cluster api.ClusterView,
) (file loginfile.File, err error) {
	if cluster.Access != api.AccessTLSToken {
		return file, fmt.Errorf("%w: a login needs masters with TLS and --tokens required (now: %s); "+
			"`hearth cluster init` sets up such a cluster",
			model.ErrRejected, cluster.Access.Text())
	}
	host, port, _ := net.SplitHostPort(f.connect)
	isHostPort := host != "" && port != ""
	if f.connect != "" && !isHostPort {
		return file, cmdutil.Usagef("--connect %q: must be HOST:PORT", f.connect)
	}
	caFile, _, _ := c.Config.TLS.Paths()
	source, err := tlsconf.Load(tlsconf.Files{CAFile: caFile})
	if err != nil {
		return file, err
	}
	ca, revoked, err := source.Trust()
	if err != nil {
		return file, err
	}
	var own loginfile.Profile
	if c.Config.Cluster != "" {
		own = loginfile.ReadProfile(c.Config.LoginDir())
	}
	// The operator may use a public name, or know only some of the masters.
	masters := slices.DeleteFunc(slices.Clone(c.Config.Masters), loopback.Addr)
	for _, m := range cluster.Masters {
		if m.GRPCAddr != "" && !slices.Contains(masters, m.GRPCAddr) {
			masters = append(masters, m.GRPCAddr)
		}
	}
	file.Login = api.Login{
		Masters: masters,
		Connect: cmp.Or(f.connect, own.Connect),
		Web:     own.Web,
		CA:      string(ca),
		Revoked: string(revoked),
	}
	return file, nil
}

func checkNotSystemAccount(name string) error {
	if model.IsSystemAccount(name) {
		return cmdutil.Usagef("%s is the protected name of a system account, "+
			"under which workers run no work: choose another name", name)
	}
	return nil
}

func newUserList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List users with their roles, groups and expiry",
		Args:  cobra.NoArgs,
	}
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		tokens, err := c.Tokens(ctx)
		if err != nil {
			return nil, nil, err
		}
		settings, err := c.Settings(ctx)
		v := UsersView{Version: api.ViewVersion, Users: usersOf(tokens, settings)}
		const hint = "no users; add one with `hearth user add NAME`"
		return v, cmdutil.OrEmpty(s, len(v.Users), hint, func(w io.Writer) error { return usersTable(w, v.Users) }), err
	}
	return cmdutil.ListCommand(s, cmd, call)
}

func usersOf(tokens []api.TokenView, settings model.Settings) (users []UserView) {
	byName := map[string][]api.TokenView{}
	for _, identity := range settings.Identities {
		byName[identity.User] = nil
	}
	for _, own := range api.TokensByUser(tokens) {
		byName[own[0].Name] = own
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		u := UserView{Name: name, Groups: settings.GroupsOf(name), Tokens: byName[name]}
		if identity, ok := settings.Identity(name); ok {
			u.Identity = &identity
		}
		users = append(users, u)
	}
	return users
}

func usersTable(w io.Writer, users []UserView) error {
	t := cmdutil.NewTable(w, "USER", "ROLE", "GROUPS", "TOKENS", "EXPIRES", "SIGN-ON", "SUBJECT")
	t.Spare("TOKENS").Shorten("GROUPS").OmitEmpty("SIGN-ON", "SUBJECT").WideOnly("SUBJECT")
	for _, u := range users {
		var expires, signOn, subject string
		if len(u.Tokens) > 0 {
			expires = expiry(u.Tokens[0])
		}
		if u.Identity != nil {
			signOn, subject = "yes", u.Identity.Subject
			if u.Identity.Linked {
				signOn = "linked"
			}
		}
		t.Row(u.Name, strings.Join(rolesOf(u.Tokens), ","), strings.Join(u.Groups, ","),
			len(u.Tokens), expires, signOn, subject)
	}
	return t.Flush()
}
