package fsm

import (
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file converts the early form of format 1, which commit 1b76cdd1 wrote. That form has the same version numbers
// as today's, but other fields and rules, so an Origin recognizes it by its content.
//
// The masters of a cluster took their snapshots at different entries, and must still reach the same state hash. So no
// master converts the records that it has loaded. Each first replays the entries that have Origin.Mark, under
// their own rules, and converts the result at the first entry that this version has written. Until then, meta.early
// is set.

// --- recognizing the early form ---

// Origin works out which form of format 1 a snapshot and a log have. Data that shows neither form has the same
// meaning in both. Data that shows both was last opened by a version of today's form, whose outcomes stand.
type Origin struct {
	early, current, earlySnapshot bool
	// olderVersion is the version of a master from before the early form, and otherVersion is set by any other.
	olderVersion string
	otherVersion bool
}

// Err wraps ErrVersion if all masters had the version stamp of a commit before the early form. Their commands may
// still decode, but the rules that gave them their outcomes are gone.
func (o *Origin) Err() error {
	if o.olderVersion == "" || o.otherVersion {
		return nil
	}
	return fmt.Errorf("it was %w (%s); %s", ErrVersion, o.olderVersion, runThatVersion)
}

// Early reports whether the data is in the early form, which no earlier version may open once it is marked.
func (o *Origin) Early() bool { return o.early && !o.current }

// Mark returns the bytes to append to each command entry of the log, or nil if the log needs no conversion. Appending
// them twice has the same meaning.
func (o *Origin) Mark() []byte {
	if !o.Early() && !o.earlySnapshot {
		return nil
	}
	mark, _ := proto.Marshal(&replogv1.Batch{Early: o.Early(), TakenOver: !o.Early()}) // bools cannot fail
	return mark
}

// AddSnapshot verifies a snapshot. Its errors are those of ReadSnapshot.
func (o *Origin) AddSnapshot(r io.Reader) error {
	s, err := readSnapshot(r, 0)
	if err != nil {
		return err
	}
	o.early, o.earlySnapshot = o.early || s.meta.early, s.meta.early
	o.current = o.current || s.uids.n > 0 || s.meta.featureLevel > BaseFeatureLevel
	s.masters.walk(nil, func(m *model.Master) bool {
		o.addVersion(m.Version)
		return true
	})
	s.jobs.walk(nil, func(j *model.Job) bool {
		o.addSpec(j.Spec)
		return true
	})
	return nil
}

// AddEntry verifies that this version knows every field of a log entry that has passed its checksum. The error wraps
// ErrVersion.
func (o *Origin) AddEntry(entry []byte) error {
	batch, err := decodeBatch(entry)
	if err == nil {
		err = protorange.Range(batch.ProtoReflect(), o.addField)
	}
	if err != nil {
		cause := strings.TrimPrefix(err.Error(), ErrBroken.Error()+": ")
		return fmt.Errorf("its checksum is valid, but it was %w (%s); %s", ErrVersion, cause, runThatVersion)
	}
	return nil
}

func (o *Origin) addField(field protopath.Values) error {
	last := field.Index(-1)
	if last.Step.Kind() == protopath.UnknownAccessStep {
		return fmt.Errorf("%s has an unknown field", field.Path[:field.Len()-1])
	}
	message, isMessage := last.Value.Interface().(protoreflect.Message)
	if !isMessage {
		return nil
	}
	switch m := message.Interface().(type) {
	case *replogv1.SignIn:
		o.add(m.GetAsOfIndex() == 0)
	case *replogv1.Master:
		o.addVersion(m.GetVersion())
	case *replogv1.CreateToken:
		o.current = o.current || m.GetSamePerson()
	case *replogv1.RaiseFeatureLevel:
		o.current = true
	case *replogv1.JobSpec:
		o.addSpec(codec.SpecFromProto(m))
	}
	return nil
}

func (o *Origin) addSpec(spec model.JobSpec) {
	if p := spec.Profile; p.Elastic() && max(p.Overhead.BaseMiB, p.MinOverheadMiB) > 0 {
		o.add(p.MinOverheadMiB == 0)
	}
	o.early = o.early || earlyServerClass(spec) != ""
}

var pseudoVersion = regexp.MustCompile(`^v0\.0\.0-(\d{14})-`)

// addVersion decides alike on all masters, but only a binary that was built in a Git clone names its commit.
func (o *Origin) addVersion(version string) {
	o.early = o.early || strings.Contains(version, "-1b76cdd15059")
	o.current = o.current || strings.Contains(version, "-7fe250dc1015")
	if commitTime := pseudoVersion.FindStringSubmatch(version); commitTime != nil && commitTime[1] < "20270104061427" {
		o.olderVersion = version
	} else {
		o.otherVersion = true
	}
}

func (o *Origin) add(early bool) {
	o.early, o.current = o.early || early, o.current || !early
}

// Converting reports whether the state is still in the early form. Its hash then differs from that of a master which
// has found no sign of that form in its own files.
func (v *View) Converting() bool { return v.s.meta.early }

// retiredSecretFields returns what create_index and inherited have added to the hash of a secret. They were its last
// fields, so they are encoded in the same place now that they are unknown.
func retiredSecretFields(p *replogv1.StoredSecret) (sum Hash) {
	const createIndex = 6 // always set
	unknown := p.ProtoReflect().GetUnknown()
	if number, _, _ := protowire.ConsumeTag(unknown); number != createIndex {
		return sum
	}
	var h hasher
	sum = h.sum(tagSecret, p)
	sum.sub(h.secret(codec.StoredSecretFromProto(p)))
	return sum
}

// needsEarlyUpgrade reports whether the records of a snapshot are in the early form. In today's form, the first user
// claims a UID, and no claim ever ends.
func (t *tx) needsEarlyUpgrade() bool {
	if t.meta.featureLevel != BaseFeatureLevel || t.uids.n > 0 {
		return false
	}
	return len(t.authenticatedUsers()) > 0 || len(t.earlyServers()) > 0
}

// --- replaying an early log ---

// selectRules prepares a transaction for a log entry. nil stands for a new entry.
func (t *tx) selectRules(entry *replogv1.Batch) {
	wasEarly := t.meta.early
	t.meta.early = entry.GetEarly()
	if wasEarly && !entry.GetEarly() && !entry.GetTakenOver() {
		t.upgradeEarly()
	}
}

// executeEarly runs a command without the rules of access that were added later. Nobody claims a UID yet, so
// checkUID refuses nothing.
func (t *tx) executeEarly(c *replogv1.Command) (Result, error) {
	switch k := c.GetKind().(type) {
	case *replogv1.Command_SignIn:
		return t.signInEarly(c, k.SignIn)
	case *replogv1.Command_CreateToken:
		return Result{}, t.createTokenEarly(c, k.CreateToken)
	}
	before := t.meta.settings
	res, err := t.dispatch(c)
	if t.meta.settings != before {
		settings := *t.meta.settings
		settings.Identities = slices.Clone(settings.Identities)
		for i := range settings.Identities {
			id := &settings.Identities[i]
			id.Role, id.ConfirmedWall, id.ChangeIndex = model.RoleNone, 0, 0
		}
		t.meta.settings = &settings
	}
	return res, err
}

func (t *tx) createTokenEarly(c *replogv1.Command, p *replogv1.CreateToken) error {
	tok, err := t.newToken(c, p)
	if err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	if id, exists := t.operatorToken(); exists && p.GetFirst() {
		return reject(model.RejectTokenExists, "an operator token already exists: %s", id)
	}
	if _, exists := t.tokens.get([]byte(tok.ID)); exists {
		return reject(model.RejectTokenExists, "%s already exists", tok.ID)
	}
	if t.tokens.n >= level1MaxTokens && !t.dropExpired() {
		return reject(model.RejectTooMany, "token limit reached")
	}
	t.tokens.insert([]byte(tok.ID), tok)
	t.changed(Change{Kind: ChangeToken, Token: tok.ID})
	t.auditLine(c, fmt.Sprintf("create %s token for %s", tok.Role, tok.Name), string(tok.ID))
	return nil
}

// signInEarly always issues a token, takes none away, and refuses only a name that was used in exactly that spelling.
func (t *tx) signInEarly(c *replogv1.Command, p *replogv1.SignIn) (Result, error) {
	settings := *t.meta.settings
	identity, known := settings.IdentityOf(p.GetIssuer(), p.GetSubject())
	if !known {
		identity = model.Identity{User: p.GetName(), Issuer: p.GetIssuer(), Subject: p.GetSubject()}
		hasToken := slices.ContainsFunc(t.tokens.collect(nil), func(tok *model.Token) bool {
			return strings.EqualFold(tok.Name, identity.User)
		})
		if model.ValidProvidedName(identity.User) != nil || hasToken || t.nameWasUsed(identity.User) {
			return Result{}, reject(model.RejectNameTaken, "the name %.64q is not available", identity.User)
		}
		settings = settings.WithIdentities(identity)
	}
	if len(p.GetHash()) == 0 {
		return Result{}, reject(model.RejectInvalid, "the sign-in has no token")
	}
	tok, repeated, err := t.signOnToken(c, identity.User, p)
	if err != nil || repeated {
		return Result{Repeated: repeated}, err
	}
	groupChanges, err := followGroups(&settings, identity.User, p)
	if err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	if err := t.checkSettings(&settings); err != nil {
		return Result{}, err
	}
	if err := t.makeRoomForSignIn(identity.User); err != nil {
		return Result{}, err
	}
	t.tokens.insert([]byte(tok.ID), tok)
	t.changed(Change{Kind: ChangeToken, Token: tok.ID})
	t.replaceSettings(settings)
	person := &replogv1.Command{Principal: tok.Name, Credential: string(tok.ID), From: p.GetFrom(), Wall: c.GetWall()}
	if !known {
		t.auditLine(person, "add user", describeIdentity(identity))
	}
	t.auditLine(person, describeSignIn(p), string(tok.ID))
	for _, change := range groupChanges {
		t.auditLine(person, "set setting", change)
	}
	return Result{}, nil
}

// settingsToMeasure returns the settings whose size must be within the limit. Early identities could not grow.
func (t *tx) settingsToMeasure(s model.Settings) model.Settings {
	if t.meta.early {
		return s
	}
	return withLargestIdentities(s)
}

// holdSlackMs is model.HoldSlackMs, which was shorter before there were handovers.
func (t *tx) holdSlackMs() int64 {
	if t.meta.early {
		return 30_000
	}
	return model.HoldSlackMs
}

// overbookableCores returns by how many cores the holds on a worker may exceed its offer.
func (t *tx) overbookableCores(w *model.Worker) int {
	if t.meta.early {
		return 0
	}
	return w.Offer.MaxBookedCores() - w.Offer.Cores
}

// executorMemoryMiB returns the memory of an executor that has the given cores. The early form rounded the heap of a
// smaller executor down.
func (t *tx) executorMemoryMiB(p model.Profile, cores int) int64 {
	shrinks := p.Elastic() && !p.FixedHeap && cores < p.Cores
	if !t.meta.early || !shrinks {
		return p.WithCores(cores).MemoryMiB
	}
	heapMiB := max(p.HeapMiB()*int64(cores)/int64(p.Cores), min(p.HeapMiB(), model.MinHeapMiB))
	return heapMiB + p.Overhead.MiB()
}

// --- converting the records ---

// upgradeBatch is a copy-on-write generation that only View.Upgraded uses.
const upgradeBatch = math.MaxUint64 - 1

// Upgraded returns v in today's form, for a restore or a recovery, which no log entry precedes.
func (v *View) Upgraded() *View {
	if !v.s.meta.early {
		return v
	}
	t := begin(v.s, v.Index(), upgradeBatch)
	t.selectRules(nil)
	return &View{s: t.commit()}
}

func (t *tx) upgradeEarly() {
	for _, user := range t.authenticatedUsers() {
		t.claimUID(user) // if two names collide, the first keeps the UID, as it did on the workers
	}
	t.confirmIdentities()
	for _, j := range t.earlyServers() {
		t.replaceSpec(j, withServerFromJar(j.Spec))
	}
}

var createdToken = regexp.MustCompile(`^create \w+ token for (.+)`)

// authenticatedUsers returns the names that would have claimed a UID under today's rules, roughly oldest first. It may
// have duplicates.
func (t *tx) authenticatedUsers() (users []string) {
	for _, line := range t.audit.collect(nil) { // the only trace of a revoked token
		if match := createdToken.FindStringSubmatch(line.Action); match != nil && !line.Refused() {
			users = append(users, match[1])
		}
	}
	for _, tok := range t.tokens.collect(nil) {
		users = append(users, tok.Name)
	}
	for _, id := range t.meta.settings.Identities {
		users = append(users, id.User)
	}
	for _, r := range t.history.collect(nil) {
		if r.Verified {
			users = append(users, r.Principal)
		}
	}
	for _, j := range t.jobs.collect(nil) {
		if j.Verified {
			users = append(users, j.Principal)
		}
	}
	return users
}

// confirmIdentities gives each identity the state that today's rules would have given it, as far as the audit log
// tells. Without that, everybody would count as refused by the provider.
func (t *tx) confirmIdentities() {
	settings := *t.meta.settings
	settings.Identities = slices.Clone(settings.Identities)
	byUser := make(map[string]*model.Identity, len(settings.Identities))
	for i := range settings.Identities {
		id := &settings.Identities[i]
		id.Role, id.ConfirmedWall, id.ChangeIndex = model.RoleNone, 1, 0 // long ago, unless a line says when
		byUser[id.User] = id
	}
	linkedTo := map[string]string{}
	for _, line := range t.audit.collect(nil) {
		role, isSignIn := strings.CutPrefix(line.Action, "sign in as ")
		_, revokedOf, _ := strings.Cut(line.Action, " token of ")
		linked, subject, _ := strings.Cut(line.Object, ", subject ")
		switch {
		case line.Refused():
		case isSignIn && byUser[line.Principal] != nil:
			id := byUser[line.Principal]
			id.Role, _ = model.ParseRole(role) // RoleNone if it fails
			id.ConfirmedWall = line.Wall
		case line.Action == "link user" && byUser[linked] != nil && linkedTo[linked] != subject:
			linkedTo[linked] = subject
			byUser[linked].ConfirmedWall, byUser[linked].ChangeIndex = line.Wall, line.Index
		case line.Action == "remove user":
			delete(linkedTo, line.Object)
		case byUser[revokedOf] != nil:
			byUser[revokedOf].ChangeIndex = line.Index
		}
	}
	t.replaceSettings(settings)
}

// The early form sent a Spark Connect or History Server as source code, which needs that version's agent:
//
//	spark-submit --properties-file FILE --class COMPILER spark-internal SOURCE CLASS ARGUMENT...
const (
	compilerArg = 4
	sourceArg   = 6
	classArg    = 7
)

// earlyServerClass returns the class in Hearth's jar that replaces the source code of a server, or "".
func earlyServerClass(spec model.JobSpec) string {
	argv := spec.Command.Argv
	if !spec.SparkSubmit || len(argv) <= classArg || argv[compilerArg] != "org.codehaus.janino.SimpleCompiler" {
		return ""
	}
	return map[string]string{
		".hearth-connect.java": "io.hearthd.spark.connect.ConnectServer",
		".hearth-history.java": "io.hearthd.spark.history.HistoryUI",
	}[argv[sourceArg]]
}

// earlyServers returns the servers that a worker may still have to start.
func (t *tx) earlyServers() []*model.Job {
	return slices.DeleteFunc(t.jobs.collect(classDrivers.prefix()), func(j *model.Job) bool {
		return j.State.Terminal() || earlyServerClass(j.Spec) == ""
	})
}

func withServerFromJar(early model.JobSpec) model.JobSpec {
	spec := early.Clone()
	spec.Command.Argv[compilerArg] = earlyServerClass(early)
	spec.Command.Argv = slices.Delete(spec.Command.Argv, sourceArg, classArg+1)
	spec.Files = slices.DeleteFunc(spec.Files, func(f model.File) bool {
		return strings.HasPrefix(f.Name, ".hearth-") && strings.HasSuffix(f.Name, ".java")
	})
	return spec
}
