package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/user"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

// NewClusterLogin returns the `hearth cluster login` command.
func NewClusterLogin(s cmdutil.Streams) *cobra.Command {
	var f loginFlags
	cmd := &cobra.Command{
		Use:   "login DIR",
		Short: "Log in as the cluster's operator",
		Long: `Log in as the operator that "hearth cluster init" has named, with the current
masters, CA and revocations of DIR. If you are logged in as another operator,
you keep that token. If you have no valid operator token, the CA's key creates
one that does not expire. This also works after you have lost or revoked your
token, and after all masters have lost their data.

Give other operators a login of their own, with "hearth user add --role operator".`,
		Example: "  hearth cluster login prod",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return f.logInAsOperator(cmd.Context(), s, args[0]) },
	}
	cmd.Flags().StringVar(&f.name, "cluster", "", loginNameUsage)
	cmd.Flags().BoolVar(&f.yes, "yes", false, loginYesUsage)
	cmd.Flags().Var(&f.masters, "masters",
		"gRPC addresses of the masters, separated by commas (default: those of DIR)")
	cmdutil.DurationVar(cmd.Flags(), &f.timeout, "timeout", cmdutil.DefaultTimeout, "maximum time to wait")
	return cmd
}

func (f *loginFlags) logInAsOperator(ctx context.Context, s cmdutil.Streams, clusterDir string) error {
	if err := checkHome(s); err != nil {
		return err
	}
	cluster, err := bundle.Open(clusterDir)
	if err != nil {
		return err
	}
	file, err := cluster.Login()
	if err != nil {
		return err
	}
	err = cluster.WithAdminCertificate(func(tlsDir string) error { return f.addToken(ctx, s, tlsDir, &file) })
	if err != nil {
		return fmt.Errorf("cluster login: %w", err)
	}
	f.madeToken = true
	return f.logInWith(ctx, s, file)
}

// LogInToDev stores the login of `hearth dev`, and prints how to use it. file needs no CA and no token, because both
// come from operatorTLS, a certificate directory that has the operator's role.
// It adds the CA and the token to file.
func LogInToDev(ctx context.Context, s cmdutil.Streams, operatorTLS string, file *loginfile.File) error {
	f := loginFlags{name: config.DevCluster, forDev: true, timeout: cmdutil.DefaultTimeout}
	caFile, _, _ := config.TLS{Dir: operatorTLS}.Paths()
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	file.CA = string(ca)
	if err := f.addToken(ctx, s, operatorTLS, file); err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	return f.logInWith(ctx, s, *file)
}

// addToken gives file an operator's token: that of the stored login, or else one that the certificate in tlsDir
// creates.
func (f *loginFlags) addToken(ctx context.Context, s cmdutil.Streams, tlsDir string, file *loginfile.File) error {
	tls := config.TLS{Dir: tlsDir}
	caFile, _, _ := tls.Paths()
	conf, err := f.cluster(config.ClientConfig{Masters: file.Masters, TLS: config.TLS{CAFile: caFile}})
	if err != nil {
		return err
	}
	logins := config.FindLogins(s.Env)
	known := candidate{conf: conf, profile: loginfile.Profile{User: file.User}}
	stored, _ := logins.Read(cmp.Or(f.name, known.renewed(logins), nameInCA(conf))) // there may be none
	// The stored token is sent if the cluster lists its ID. That ID is no secret, so the CA must be trusted first.
	isRenewal := known.sameCluster(stored)
	if isRenewal {
		if err := f.confirmCA(s, stored.Cluster, conf); err != nil {
			return err
		}
	}
	if isRenewal || sameCA(stored, conf) {
		file.Token, _ = config.ReadToken(stored.TokenFile)
	}
	conf.TLS = tls
	c, err := cmdutil.NewSession(s, conf, "") //nolint:contextcheck // the session lasts until Close
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	if f.forDev { // all its masters are this binary, and it has no operator who would finalize an upgrade
		if _, err := c.FinalizeUpgrade(ctx); err != nil {
			return err
		}
	}
	return ensureOperatorToken(ctx, c, file)
}

// ensureOperatorToken gives a login a new token, unless it has a valid one of any operator that is not from single
// sign-on. It revokes the token that a leader has written to its disk while there was no operator.
func ensureOperatorToken(ctx context.Context, c *cmdutil.Session, login *loginfile.File) error {
	var tokens []api.TokenView
	list := func() (err error) {
		tokens, err = c.Tokens(ctx)
		return err
	}
	if err := c.ReadCurrent(ctx, list); err != nil {
		return err
	}
	fromDisk := func(t api.TokenView) bool { return t.Name == api.FirstTokenUser && t.Name != login.User }
	id := model.HashBearer(login.Token).ID()
	own := slices.IndexFunc(tokens, func(t api.TokenView) bool {
		return t.ID == id && user.IsOperator(t) && !fromDisk(t) && t.CreatedBy != model.SignOnCreator
	})
	if own >= 0 {
		login.User = tokens[own].Name
	} else {
		req, secret, err := user.GenerateToken(login.User, string(model.RoleOperator), 0)
		if err != nil {
			return err
		}
		if err := c.CreateToken(ctx, req); errors.Is(err, model.ErrConflict) {
			return fmt.Errorf("%w\nif you have signed in as %s yourself, run `hearth user link %[2]s`, and otherwise "+
				"`hearth user remove %[2]s`. Without another operator, pass --token-file with the file operator.token "+
				"from the leader's data directory. Then log in again", err, login.User)
		} else if err != nil {
			return err
		}
		login.Token = secret
	}
	for _, t := range tokens {
		if !fromDisk(t) {
			continue
		}
		if err := c.RevokeToken(ctx, t.ID); err != nil && !errors.Is(err, model.ErrNotFound) {
			return err
		}
	}
	return nil
}
