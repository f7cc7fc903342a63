package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// SecretService encrypts users' secrets, and decrypts them for workers. See ADR 0034.
type SecretService struct {
	// KeyFile is read at each use, so a rotation or a repair needs no restart.
	KeyFile string
	// Secured is set with TLS or required tokens. Unverified names then have no secrets.
	Secured   bool
	View      func() *fsm.View
	Committer *Committer
	CatchUp   func(context.Context) error
	Log       hclog.Logger
}

var errUnverifiedOwner = fmt.Errorf(
	"%w: on a secured cluster, only an authenticated user has secrets: use an access token", model.ErrRejected)

func (s *SecretService) loadKeys() (*secretkeys.Set, error) {
	if s.KeyFile == "" {
		return nil, errors.New("secrets.key_file is not set; " +
			"an operator must give all masters the file from `hearth operator secrets keygen`")
	}
	keys, err := secretkeys.Load(s.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("secrets.key_file: %w", err)
	}
	return keys, nil
}

// allKeys fails unless this master has the key of every secret. A master with the wrong file would
// otherwise store values that no other can decrypt.
func (s *SecretService) allKeys() (*secretkeys.Set, error) {
	keys, err := s.loadKeys()
	if err != nil {
		return nil, err
	}
	for secret := range s.View().Secrets {
		if !lacksKey(keys, secret) {
			continue
		}
		otherwise := "delete the secrets that need it"
		switch secret.Owner {
		case model.WebhookOwner:
			otherwise = "run `hearth webhook set " + secret.Name + "` again"
		case model.JobKeysOwner:
			otherwise = fmt.Sprintf("run `hearth secret delete --user '%s' %s`, after which users must submit their "+
				"schedules with keys or keytabs again", secret.Owner, secret.Name)
		}
		return nil, fmt.Errorf("secrets.key_file lacks key %s; an operator must restore it, or %s",
			secret.KeyID, otherwise)
	}
	return keys, nil
}

func lacksKey(keys *secretkeys.Set, secret *model.StoredSecret) bool {
	return !secret.Unencrypted() && !keys.Has(secret.KeyID)
}

// needsKeys reports whether this master has a key file, or should have one.
func (s *SecretService) needsKeys() bool {
	for secret := range s.View().Secrets {
		if !secret.Unencrypted() {
			return true
		}
	}
	return s.KeyFile != ""
}

// CheckKeys returns an error if the key file is unusable, or lacks the key of a stored secret.
func (s *SecretService) CheckKeys() (err error) {
	if s.needsKeys() {
		_, err = s.allKeys()
	}
	return err
}

func setSecretCommand(secret *model.StoredSecret, reencrypts []byte) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_SetSecret{SetSecret: &replogv1.SetSecret{
		Secret: codec.StoredSecretToProto(secret), Reencrypts: reencrypts,
	}}}
}

// secretOwner returns the owner that a request names, which is the caller by default. The FSM authorizes it.
func secretOwner(ctx context.Context, user, group string) (string, error) {
	switch {
	case user == model.WebhookOwner:
		return "", fmt.Errorf("%w: %q is not a user; see `hearth webhook delete`", model.ErrInvalid, user)
	case group == "":
		return cmp.Or(user, auth.CallerOf(ctx).QualifiedName()), nil
	case user != "":
		return "", fmt.Errorf("%w: a secret belongs to a user or to a group; name only one", model.ErrInvalid)
	}
	return model.GroupOwner(group), model.ValidGroupName(group)
}

// SetSecret encrypts a value and commits it.
func (s *SecretService) SetSecret(
	ctx context.Context, call rpc.CallInfo, group, name string, value model.Secret,
) error {
	owner, err := secretOwner(ctx, "", group)
	if err := cmp.Or(err, model.ValidSecretName(name)); err != nil {
		return err
	}
	unverified := readerOf(ctx).Unverified
	if s.Secured && unverified {
		return errUnverifiedOwner
	}
	if group != "" && unverified {
		return fmt.Errorf("%w: only authenticated users are members of a group, and you have no access token; "+
			"on a cluster without tokens, store the secret without --group", model.ErrRejected)
	}
	if !s.Committer.Leader.Leading() {
		return s.Committer.Leader.NotLeader()
	}
	keys, err := s.allKeys()
	if err != nil {
		return fmt.Errorf("%w: on the leader, %w", model.ErrRejected, err)
	}
	encrypted := keys.Encrypt(owner, name, value)
	_, err = s.Committer.commit(ctx, call, setSecretCommand(encrypted, nil))
	return err
}

// DeleteSecrets deletes the secret that req names. It needs no key.
func (s *SecretService) DeleteSecrets(ctx context.Context, call rpc.CallInfo, req api.DeleteSecretsRequest) error {
	owner, err := secretOwner(ctx, req.User, req.Group)
	if err != nil {
		return err
	}
	deletion := &replogv1.Command_DeleteSecrets{DeleteSecrets: &replogv1.DeleteSecrets{Owner: owner, Name: req.Name}}
	_, err = s.Committer.commit(ctx, call, &replogv1.Command{Kind: deletion})
	return err
}

// Secrets lists one page of the secrets of the caller and the caller's groups, or of all for an operator.
func (s *SecretService) Secrets(ctx context.Context, page api.Page) (out api.SecretsResponse, err error) {
	v, caller := s.View(), auth.CallerOf(ctx)
	who, settings := caller.Reader(), v.Settings()
	out.Secrets, out.NextPageToken, err = list[*model.StoredSecret, api.SecretView]{
		name: "secrets", from: v.SecretsFrom,
		matches: func(secret *model.StoredSecret) bool {
			if secret.Owner == model.JobKeysOwner { // it is no user's, and deleting it would break schedules
				return false
			}
			if caller.Role == model.RoleOperator || secret.Owner == caller.QualifiedName() {
				return true
			}
			return !who.Unverified && settings.InGroup(who.Principal, secret.Group())
		},
		row: func(secret *model.StoredSecret) api.SecretView {
			view := api.SecretView{
				Group: secret.Group(), Name: secret.Name, KeyID: secret.KeyID,
				UpdatedAt: model.RFC3339(secret.UpdatedWall),
			}
			if view.Group == "" {
				view.User = secret.Owner
			}
			return view
		},
	}.page(page)
	return out, err
}

// RekeySecrets commits a new ciphertext for each secret or webhook that is not under the primary key.
func (s *SecretService) RekeySecrets(ctx context.Context) (string, error) {
	if !s.Committer.Leader.Leading() {
		return "", s.Committer.Leader.NotLeader()
	}
	keys, err := s.allKeys()
	if err != nil {
		return "", fmt.Errorf("%w: on the leader, %w", model.ErrRejected, err)
	}
	for old := range s.View().Secrets {
		if old.KeyID == keys.Primary {
			continue
		}
		value, err := keys.Decrypt(old)
		if err != nil {
			return "", err
		}
		cmd := setSecretCommand(keys.Encrypt(old.Owner, old.Name, value), old.Ciphertext)
		if err := command.Commit(ctx, s.Committer.Node, cmd); err != nil {
			return "", err
		}
	}
	return keys.Primary, nil
}

// ProcessSecrets decrypts the secrets of a process for its worker. Any master may serve it: one that has
// applied the placement has applied every earlier change of a secret or of a group's members. The result omits
// the optional secrets that the owner lacks. It also has the result of DecryptValues, whose keys are no valid names.
func (s *SecretService) ProcessSecrets(
	ctx context.Context, ref model.ExecutorRef, credential model.Secret,
) (map[string]model.Secret, error) {
	if _, known := s.View().Executor(ref); !known {
		if err := s.CatchUp(ctx); err != nil {
			return nil, err
		}
	}
	v := s.View()
	worker, ok := launchingWorker(ctx, v, ref, credential)
	if !ok {
		return nil, fmt.Errorf("%w: only the worker that is launching %s may read its secrets",
			model.ErrUnauthenticated, ref)
	}
	j, _ := v.Job(ref.Job) // launchingWorker has found its process
	targets, required := sparkconf.SecretsOfProcess(j.Spec.Kind, j.Spec.Secrets), j.Spec.RequiredSecrets()
	if s.Secured && !j.Verified {
		if len(required) > 0 {
			return nil, errUnverifiedOwner
		}
		clear(targets)
	}
	values, err := s.DecryptValues(v, j)
	if err != nil || len(j.Spec.Secrets) == 0 {
		return values, err
	}
	loadKeys := sync.OnceValues(s.loadKeys)
	for _, target := range slices.Sorted(maps.Keys(targets)) {
		secret, err := v.SecretFor(j.JobKey(), targets[target])
		if err != nil && required[target] != "" {
			return nil, fmt.Errorf("%w: %w", model.ErrNotFound, err)
		}
		if err != nil {
			delete(targets, target)
			continue
		}
		if secret.Group() != "" {
			targets[target] += " of " + secret.Owner // for the log
		}
		keys, err := loadKeys()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		values[secret.Name], err = keys.Decrypt(secret)
		if err != nil {
			return nil, err
		}
	}
	s.Log.Info("sent secrets to a worker", "process", ref.String(), "worker", string(worker),
		"user", j.JobKey().QualifiedOwner(), "secrets", model.FormatSecrets(targets))
	return values, nil
}

// secretsWarning is api.SubmitJobResponse.Warning for a job that has just been committed.
func secretsWarning(v *fsm.View, id model.JobID) string {
	j, ok := v.Job(id)
	if !ok {
		return ""
	}
	return specWarning(v, j.JobKey(), &j.Spec)
}

// specWarning names the optional secrets that a stored spec lacks, and the keys that it holds in clear.
func specWarning(v *fsm.View, key model.JobKey, spec *model.JobSpec) string {
	warnings := []string{v.SecretsWarning(key, spec), spec.ClearKeysWarning()}
	return strings.Join(slices.DeleteFunc(warnings, func(w string) bool { return w == "" }), "; ")
}

// launchingWorker returns the worker of a process that has yet to run, if the caller has that worker's
// certificate and the process's credential. Without TLS, the credential is enough.
func launchingWorker(
	ctx context.Context, v *fsm.View, ref model.ExecutorRef, credential model.Secret,
) (model.WorkerID, bool) {
	e, ok := v.Executor(ref)
	if !ok || e.State.Terminal() || e.RunningTick != 0 || !e.Secret.Is(credential) {
		return "", false
	}
	if v.RemovedSince(v.VerifiedOwner(ref.Job), ref.Job) { // the worker may not know yet
		return "", false
	}
	w, ok := v.Worker(e.Worker)
	if !ok {
		return e.Worker, false
	}
	name := auth.CertificateOf(ctx)
	return e.Worker, name == "" || w.Certificate == name
}
