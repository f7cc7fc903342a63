package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// The FSM sees only ciphertext, so a master without the key applies the log like any other.

// secretKey returns the key of a secret or, if name is empty, the prefix of all of the owner's.
func secretKey(owner, name string) []byte { return []byte(owner + "\x00" + name) }

func validSecret(s *model.StoredSecret) error {
	if s.Owner == "" || s.KeyID == "" || len(s.KeyID) > model.MaxNameBytes || len(s.Ciphertext) == 0 {
		return fmt.Errorf("%w: a secret needs an owner, a key ID and a ciphertext", model.ErrInvalid)
	}
	return model.ValidSecretName(s.Name)
}

func (t *tx) setSecret(c *replogv1.Command, p *replogv1.SetSecret) (Result, error) {
	if p.GetSecret() == nil {
		return Result{}, reject(model.RejectInvalid, "the command has no secret")
	}
	s := codec.StoredSecretFromProto(p.GetSecret())
	if err := validSecret(s); err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	if s.Group() != "" && c.GetOwnOnly() {
		return Result{}, onlyOperatorsChange(s.Group())
	}
	old, exists := t.secrets.get(secretKey(s.Owner, s.Name))
	if len(p.GetReencrypts()) > 0 {
		if !exists || !bytes.Equal(old.Ciphertext, p.GetReencrypts()) {
			return Result{Repeated: true}, nil // the owner has changed or deleted it since
		}
		s.UpdatedWall = old.UpdatedWall
		t.putSecret(s)
		return Result{}, nil
	}
	count, size := 1, len(s.Ciphertext)
	for _, other := range t.secrets.collect(secretKey(s.Owner, "")) {
		if other.Name != s.Name {
			count, size = count+1, size+len(other.Ciphertext)
		}
	}
	switch {
	case s.Group() != "" && !t.meta.settings.HasGroup(s.Group()):
		return Result{}, reject(model.RejectInvalid,
			"there is no group %s: see `hearth group list`, or create it with `hearth group add`", s.Group())
	case s.IsWebhook() && count > model.MaxWebhooks:
		return Result{}, reject(model.RejectTooMany,
			"the cluster has %d webhooks, which is the limit; delete unused ones", model.MaxWebhooks)
	case count > model.MaxUserSecrets || size > model.MaxUserSecretBytes:
		return Result{}, reject(model.RejectTooMany,
			"a user or a group may have %d secrets with %d bytes in total; delete unused ones",
			model.MaxUserSecrets, model.MaxUserSecretBytes)
	case !exists && t.secrets.n >= model.MaxSecrets:
		return Result{}, reject(model.RejectTooMany,
			"the cluster has %d secrets, which is the limit; delete unused ones", model.MaxSecrets)
	}
	s.UpdatedWall = t.wall
	t.putSecret(s)
	if s.IsWebhook() {
		t.auditLine(c, "set webhook", s.Name)
	} else {
		t.auditLine(c, "set secret", s.Owner+"/"+s.Name)
	}
	return Result{}, nil
}

// onlyOperatorsChange refuses even a member, who could otherwise choose a value that the jobs of all others get.
func onlyOperatorsChange(group string) error {
	return reject(model.RejectNotOwner, "only an operator may change the secrets of group %s: ask one, "+
		"or store your own secret of that name, which takes precedence", group)
}

// checkSecretGroupsKept refuses settings without a group that has secrets, which the next group of that name would get.
func (t *tx) checkSecretGroupsKept(next *model.Settings) error {
	for _, g := range t.meta.settings.Groups {
		if next.HasGroup(g.Name) {
			continue
		}
		if left := t.secrets.collect(secretKey(model.GroupOwner(g.Name), "")); len(left) > 0 {
			return reject(model.RejectInvalid, "group %s still has secrets, such as %s: "+
				"first delete them with `hearth secret delete --group %[1]s`", g.Name, left[0].Name)
		}
	}
	return nil
}

func (t *tx) putSecret(s *model.StoredSecret) {
	t.secrets.remove(secretKey(s.Owner, s.Name))
	t.secrets.insert(secretKey(s.Owner, s.Name), s)
}

func (t *tx) deleteSecrets(c *replogv1.Command, p *replogv1.DeleteSecrets) error {
	if c.GetOwnOnly() && p.GetOwner() != t.callerName(c) {
		if group := (&model.StoredSecret{Owner: p.GetOwner()}).Group(); group != "" {
			return onlyOperatorsChange(group)
		}
		return reject(model.RejectNotOwner, "%s may delete only their own secrets: ask an operator", t.callerName(c))
	}
	if p.GetOwner() == model.WebhookOwner {
		return t.deleteWebhook(c, p.GetName())
	}
	found := slices.DeleteFunc(t.secrets.collect(secretKey(p.GetOwner(), "")), func(s *model.StoredSecret) bool {
		return !p.GetAll() && s.Name != p.GetName()
	})
	if len(found) == 0 {
		return reject(model.RejectUnknownSecret, "%.64q has no such secret; see `hearth secret list`", p.GetOwner())
	}
	for _, s := range found {
		t.secrets.remove(secretKey(s.Owner, s.Name))
		t.auditLine(c, "delete secret", s.Owner+"/"+s.Name)
	}
	return nil
}

var errNoSecret = errors.New("no such secret")

// findSecret returns the secret that a name means for a user: their own, or else that of one of their groups. An
// unverified name belongs to no group. The error is errNoSecret, unless several of the groups have the name. Choosing
// one of those would let a new membership silently change the credentials of a job.
func findSecret(
	get func([]byte) (*model.StoredSecret, bool), settings *model.Settings, user string, verified bool, name string,
) (*model.StoredSecret, error) {
	if own, ok := get(secretKey(model.QualifiedName(user, verified), name)); ok {
		return own, nil
	}
	var found *model.StoredSecret
	for _, g := range settings.Groups {
		if !verified || !settings.InGroup(user, g.Name) {
			continue
		}
		s, ok := get(secretKey(model.GroupOwner(g.Name), name))
		if ok && found != nil {
			return nil, fmt.Errorf("%s is in the groups %s and %s, which both have a secret %s; an operator must "+
				"delete one of the two secrets or memberships, or %[1]s can store their own with `hearth secret set`",
				user, found.Group(), g.Name, name)
		}
		if ok {
			found = s
		}
	}
	if found == nil {
		return nil, errNoSecret
	}
	return found, nil
}

func (t *tx) callersSecret(c *replogv1.Command, name string) (*model.StoredSecret, error) {
	return findSecret(t.secrets.get, t.meta.settings, c.GetPrincipal(), t.verified(c), name)
}

// SecretFor returns the secret that a name means for the owner of a job: their own, or else that of their only group
// that has one. The error says why there is none, and how to get one. It contains the name.
func (v *View) SecretFor(key model.JobKey, name string) (*model.StoredSecret, error) {
	s, err := findSecret(v.s.secrets.get, v.s.meta.settings, key.Owner, key.Verified, name)
	return s, explainNoSecret(err, key.Owner, name)
}

func explainNoSecret(err error, user, name string) error {
	if errors.Is(err, errNoSecret) {
		return fmt.Errorf("neither %s nor a group of theirs has the secret %s; "+
			"%[1]s must create it with `hearth secret set %[2]s`, or join a group that has it", user, name)
	}
	return err
}

// admitSecrets checks that the caller has the required secrets of a spec. A rejection is audited, so it omits the
// name, which may be a misplaced value.
func (t *tx) admitSecrets(c *replogv1.Command, spec *model.JobSpec) error {
	secrets := spec.RequiredSecrets()
	if len(secrets) == 0 {
		return nil
	}
	for _, target := range slices.Sorted(maps.Keys(secrets)) {
		_, err := t.callersSecret(c, secrets[target])
		if err == nil {
			continue
		}
		if !errors.Is(err, errNoSecret) {
			return reject(model.RejectInvalid, "secret for %s: %v", target, err)
		}
		defaults, _ := model.ParseSecrets(t.meta.settings.SparkDefaults[model.SparkSecretsProperty])
		if name := defaults[target]; name == secrets[target] {
			err = explainNoSecret(err, c.GetPrincipal(), name) // a default is public
			return reject(model.RejectInvalid, "the job's own settings need %s, but %v", target, err)
		}
		return reject(model.RejectInvalid,
			"%s has no secret with the name that you gave for %s (not shown, in case it is a value); "+
				"see `hearth secret list` and `hearth secret set`",
			t.callerName(c), target)
	}
	return nil
}

// checkStoredSecrets checks that the owner still has the secrets of a submission that was admitted earlier. Unlike
// admitSecrets, it names a missing one: that name has been a secret's or is a default, so it is no misplaced value.
func (t *tx) checkStoredSecrets(key model.JobKey, s model.JobSpec) error {
	secrets := s.RequiredSecrets()
	for _, target := range slices.Sorted(maps.Keys(secrets)) {
		name := secrets[target]
		if _, err := findSecret(t.secrets.get, t.meta.settings, key.Owner, key.Verified, name); err != nil {
			err = explainNoSecret(err, key.Owner, name)
			return reject(model.RejectInvalid, "secret for %s: %v", target, err)
		}
	}
	return nil
}

// inheritSecretProperties protects the executors of a program that has cleared its list of secrets. They still get
// the driver's properties, so they need separate accounts, and their output must not be quoted.
func (t *tx) inheritSecretProperties(spec *model.JobSpec) {
	d, ok := t.sparkDriverOf(spec)
	if !ok || len(spec.Secrets) > 0 {
		return
	}
	properties := maps.Clone(d.Spec.Secrets)
	maps.DeleteFunc(properties, func(target, _ string) bool { return !model.IsPropertyTarget(target) })
	if len(properties) > 0 {
		spec.Secrets, spec.Require = properties, model.WithCapability(spec.Require, model.CapabilitySecrets)
	}
}

// inheritOptionalSecrets lets executors start without the secrets that their driver can start without.
func (t *tx) inheritOptionalSecrets(spec *model.JobSpec) {
	d, ok := t.sparkDriverOf(spec)
	if !ok {
		return
	}
	spec.OptionalSecrets = nil
	for _, target := range d.Spec.OptionalSecrets {
		if spec.Secrets[target] == d.Spec.Secrets[target] {
			spec.OptionalSecrets = append(spec.OptionalSecrets, target)
		}
	}
}

// SecretsWarning names the optional secrets of a spec that its owner lacks now, or returns "".
func (v *View) SecretsWarning(key model.JobKey, spec *model.JobSpec) string {
	return spec.SkippedSecretsWarning(func(name string) bool {
		_, err := v.SecretFor(key, name)
		return err == nil
	})
}

// admitAppSecrets also keeps a cluster-mode driver from reaching more of its owner's secrets through an
// application.
func (t *tx) admitAppSecrets(spec *model.JobSpec) error {
	if len(spec.Secrets) == 0 {
		return nil
	}
	d, inCluster := t.findJob(spec.Driver)
	for _, target := range slices.Sorted(maps.Keys(spec.Secrets)) {
		switch {
		case inCluster && !slices.Contains(slices.Sorted(maps.Values(d.Spec.Secrets)), spec.Secrets[target]):
			return reject(model.RejectInvalid,
				"secret for %s: a driver may pass on only its own secrets; submit the driver with --secret",
				target)
		case !inCluster && model.IsPropertyTarget(target):
			return reject(model.RejectInvalid,
				"secret for %s: a client-mode driver gets no secrets; use a variable, or `hearth spark submit`",
				target)
		}
	}
	return nil
}

// auditSecrets records which secrets a job gets. A line for each launch would let one job array
// displace its owner's other lines.
func (t *tx) auditSecrets(c *replogv1.Command, secrets map[string]string, job string) {
	if len(secrets) == 0 {
		return
	}
	for _, name := range slices.Compact(slices.Sorted(maps.Values(secrets))) {
		switch s, err := t.callersSecret(c, name); {
		case err != nil: // it is optional
		case s.Group() != "":
			t.auditLine(c, "use secret "+name+" of "+s.Owner, job)
		default:
			t.auditLine(c, "use secret "+name, job)
		}
	}
}

func (b *builder) addSecret(s *model.StoredSecret) error {
	if _, ok := b.t.secrets.get(secretKey(s.Owner, s.Name)); ok {
		return fmt.Errorf("secret %q of %q %w", s.Name, s.Owner, errTwice)
	}
	b.t.putSecret(s)
	return nil
}

func (c *checker) checkSecrets() {
	c.s.secrets.walk(nil, func(s *model.StoredSecret) bool {
		if err := validSecret(s); err != nil {
			c.bad("secret %q of %q: %v", s.Name, s.Owner, err)
		}
		return true
	})
}

// Secret looks up a secret. owner is a model.QualifiedName.
func (v *View) Secret(owner, name string) (*model.StoredSecret, bool) {
	return v.s.secrets.get(secretKey(owner, name))
}

// Secrets visits all secrets, including the webhooks, by owner and name until visit returns false.
func (v *View) Secrets(visit func(*model.StoredSecret) bool) { v.s.secrets.walk(nil, visit) }
