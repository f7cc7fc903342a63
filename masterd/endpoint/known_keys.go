package endpoint

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/secretkeys"
)

// This file keeps keytabs and the values of model.IsKnownKey out of the Raft log. Each command that carries a new
// submission gets it from encryptKnownKeys. Reruns and scheduled runs copy the encrypted values. See ADR 0034.

func needsEncryption(name, value string) bool {
	isKeytab := name == "" && !model.IsEncrypted(value)
	return isKeytab || model.IsKnownKey(name, value)
}

// encryptKnownKeys returns the spec to store for the caller. If this master cannot encrypt, the values stay in clear,
// and model.ProcessSpec.ClearKeysWarning names them.
func (s *SecretService) encryptKnownKeys(
	ctx context.Context, call rpc.CallInfo, spec model.JobSpec,
) (model.JobSpec, error) {
	needed := false
	spec = spec.WithValues(func(name, value string) string {
		needed = needed || needsEncryption(name, value)
		return value
	})
	for i, f := range spec.Files {
		if f.IsKeytab() {
			spec.Files[i].Mode = f.Mode&0o700 | 0o400
		}
	}
	if !needed {
		return spec, nil
	}
	encrypt, err := s.encrypter(ctx, call)
	if err != nil {
		return model.JobSpec{}, err
	}
	return spec.WithValues(encrypt), nil
}

// encrypter returns the function that encrypts the caller's known keys, or leaves them as they are if this master
// cannot encrypt.
func (s *SecretService) encrypter(ctx context.Context, call rpc.CallInfo) (model.ValueFunc, error) {
	if !s.Committer.accepting() { // otherwise the feature level may be outdated
		return nil, s.Committer.Leader.NotLeader()
	}
	inClear := func(_, value string) string { return value }
	v := s.View()
	if v.FeatureLevel() < fsm.FeatureLevel4 { // an older leader would give a process the encrypted text
		return inClear, nil
	}
	owner, driver := submitterOf(v, call)
	keys, err := s.allKeys()
	if err != nil {
		// The driver's owner got no warning at its submission, and would see none now.
		if d, ok := v.Job(driver); ok && len(d.Spec.EncryptedValues()) > 0 {
			return nil, fmt.Errorf("%w: on the leader, %w", model.ErrUnavailable, err)
		}
		return inClear, nil
	}
	if _, stored := v.Secret(model.JobKeysOwner, keys.Primary); !stored {
		cmd := setSecretCommand(keys.StoredJobKey(), nil)
		cmd.Principal = "master" // for the audit log
		if _, err := s.Committer.commitStamped(ctx, cmd); err != nil {
			return nil, err
		}
	}
	key, err := keys.JobKey(keys.Primary, nil)
	return func(name, value string) string {
		if needsEncryption(name, value) {
			return key.Encrypt(owner, value)
		}
		return value
	}, err
}

func decryptValue(v *fsm.View, keys *secretkeys.Set, owner, text string) (model.Secret, error) {
	id, ciphertext, _ := model.ParseEncrypted(text)
	stored, _ := v.Secret(model.JobKeysOwner, id)
	key, err := keys.JobKey(id, stored)
	if err != nil {
		return "", err
	}
	return key.Decrypt(owner, ciphertext)
}

// DecryptValues returns the clear text of each encrypted value that a job's processes get, which includes the keytabs
// of its driver. The error wraps model.ErrUnavailable if this master lacks a key.
func (s *SecretService) DecryptValues(v *fsm.View, j *model.Job) (map[string]model.Secret, error) {
	owners := map[string]string{}
	for _, text := range j.Spec.EncryptedValues() {
		owners[text] = j.JobKey().QualifiedOwner()
	}
	if d, ok := v.Job(j.Spec.MergedInto()); ok {
		for _, text := range (&model.ProcessSpec{Files: d.Spec.Files}).EncryptedValues() {
			owners[text] = d.JobKey().QualifiedOwner()
		}
	}
	values := map[string]model.Secret{}
	if len(owners) == 0 {
		return values, nil
	}
	keys, err := s.loadKeys()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	for text, owner := range owners {
		values[text], err = decryptValue(v, keys, owner, text)
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// encryptConnectProperties returns the form in which to store the properties of a Spark Connect server.
//
// The FSM identifies a server by its stored properties. Those of an existing server may have the same values in
// another form, because they date from before an upgrade or a key rotation. The result is then that form, so that
// the user gets that server and not a second one.
func (s *SecretService) encryptConnectProperties(
	ctx context.Context, call rpc.CallInfo, props map[string]string, existing fsm.ConnectServers,
) (map[string]string, error) {
	holdsKey := func(name string) bool { return model.IsKnownKey(name, props[name]) || model.IsEncrypted(props[name]) }
	isSaved := maps.Equal(props, existing.SavedProperties())
	if isSaved || !slices.ContainsFunc(slices.Collect(maps.Keys(props)), holdsKey) {
		return props, nil
	}
	owner, _ := submitterOf(s.View(), call)
	keys, keysErr := s.loadKeys()
	decrypt := model.ValueFunc(func(_, value string) string {
		if keysErr == nil && model.IsEncrypted(value) {
			if text, err := decryptValue(s.View(), keys, owner, value); err == nil {
				return text.Reveal()
			}
		}
		return value
	})
	wanted := decrypt.Properties(props)
	for _, server := range existing {
		if maps.Equal(decrypt.Properties(server.Properties), wanted) {
			return server.Properties, nil
		}
	}
	encrypt, err := s.encrypter(ctx, call)
	if err != nil {
		return nil, err
	}
	return encrypt.Properties(props), nil
}

// submitterOf returns the model.QualifiedName under which the FSM stores the caller's jobs, and the caller's ID if it
// is a cluster-mode driver.
func submitterOf(v *fsm.View, call rpc.CallInfo) (owner string, driver model.JobID) {
	attempt, err := model.ParseExecutorRef(call.Credential)
	if err != nil || !model.IsDriver(attempt.Job) {
		return model.QualifiedName(call.Principal, call.Credential != ""), ""
	}
	d, ok := v.Job(attempt.Job)
	return model.QualifiedName(call.Principal, ok && d.Verified), attempt.Job
}
