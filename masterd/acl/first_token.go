package acl

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
)

// FirstTokenFile is the file in the leader's data directory that receives the initial operator
// token, with mode 0600.
const FirstTokenFile = "operator.token"

// firstTokenInterval is how often the leader checks that an operator token exists.
const firstTokenInterval = time.Minute

// FirstToken gives operator access to anyone who can read the leader's data directory. This is
// how a new cluster is accessed, and how access is recovered after the last operator token is
// revoked or expires.
type FirstToken struct {
	Required bool // users must present a token
	DataDir  string
	Node     Node
	View     func() *fsm.View
	Log      hclog.Logger
}

// Run creates an operator token whenever tokens are required and no valid one exists. It runs on
// the leader until ctx is canceled.
func (f *FirstToken) Run(ctx context.Context) error {
	if !f.Required {
		<-ctx.Done()
		return ctx.Err()
	}
	tick := time.NewTicker(firstTokenInterval)
	defer tick.Stop()
	for {
		if !f.Exists() {
			if err := f.create(ctx); err != nil && ctx.Err() == nil {
				f.Log.Error("failed to create initial operator token; will retry", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// Exists reports whether there is a valid operator token.
func (f *FirstToken) Exists() bool {
	found := false
	tick := f.Node.ClusterTick()
	f.View().Tokens(func(t *model.Token) bool {
		found = t.Role == model.RoleOperator && !t.Expired(tick)
		return !found
	})
	return found
}

// create writes a secret to the data directory and then commits its hash. It never reuses an existing
// FirstTokenFile, which may hold a revoked token.
func (f *FirstToken) create(ctx context.Context) error {
	secret, err := model.NewBearer(rand.Reader)
	if err != nil {
		return err
	}
	path := filepath.Join(f.DataDir, FirstTokenFile)
	if err := atomicfile.Write(path, []byte(secret.Reveal()+"\n"), 0o600); err != nil {
		return fmt.Errorf("write initial operator token: %w", err)
	}
	hash := model.HashBearer(secret)
	cmd := command.CreateToken(api.CreateTokenRequest{Name: api.FirstTokenUser, Role: model.RoleOperator, Hash: hash})
	cmd.Principal, cmd.GetCreateToken().First = "master", true
	err = command.Commit(ctx, f.Node, cmd)
	if command.IsRejected(err, model.RejectTokenExists) {
		// An operator token was created concurrently, so this secret is invalid.
		if rmErr := os.Remove(path); rmErr != nil && !errors.Is(rmErr, fs.ErrNotExist) {
			return fmt.Errorf("remove unused token file: %w", rmErr)
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("commit initial operator token: %w", err)
	}
	f.Log.Warn("created initial operator token; use it to run `hearth operator token create`, then revoke it",
		"file", path, "token", string(hash.ID()))
	return nil
}
