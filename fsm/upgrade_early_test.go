package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// earlyEntry encodes a command as commit 1b76cdd1 did.
func (w *world) earlyEntry(c *replogv1.Command) []byte {
	w.t.Helper()
	if c.GetTick() == 0 {
		c.Tick, c.Wall = w.tick, startWall+w.tick
	}
	if p := c.GetSignIn(); p != nil {
		p.Terminal, p.AsOfIndex = "", 0
	}
	entry, err := EncodeBatch([]*replogv1.Command{c})
	if err != nil {
		w.t.Fatal(err)
	}
	return entry
}

func markedEarly(entry []byte) []byte { return slices.Concat(entry, (&Origin{early: true}).Mark()) }

// doEarly applies a command from a converted log.
func (w *world) doEarly(c *replogv1.Command) Result {
	w.t.Helper()
	w.index++
	out, err := w.f.Apply(w.index, markedEarly(w.earlyEntry(c)))
	if err != nil {
		w.t.Fatal(err)
	}
	return out.Results[0]
}

func (w *world) mustEarly(c *replogv1.Command) Result {
	w.t.Helper()
	res := w.doEarly(c)
	if err := res.Err(); err != nil {
		w.t.Fatalf("%T rejected: %v", c.GetKind(), err)
	}
	return res
}

// restarted returns a master that has loaded the snapshot of w.
func (w *world) restarted() *world {
	w.t.Helper()
	next := &world{t: w.t, f: newChecked(), index: w.index, tick: w.tick}
	if err := next.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		w.t.Fatal(err)
	}
	return next
}

// EarlyReplay follows a log of commit 1b76cdd1. It is exported for replay_test.go.
type EarlyReplay struct {
	created map[string]uint64 // that version also stored the entry that had created each secret
}

func (*EarlyReplay) Mark(entry []byte) []byte { return markedEarly(entry) }

// Hash returns the state hash as that commit computed it. It must be called after every entry.
func (r *EarlyReplay) Hash(v *View) string {
	hash, stillThere := v.s.hash, map[string]uint64{}
	for s := range v.Secrets {
		key := string(secretKey(s.Owner, s.Name))
		stillThere[key] = r.created[key]
		if r.created[key] == 0 {
			stillThere[key] = v.Index()
		}
		p := codec.StoredSecretToProto(s)
		p.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 6, protowire.VarintType), stillThere[key]))
		hash.add(retiredSecretFields(p))
	}
	r.created = stillThere
	return hash.String()
}

// hashes-early.txt has the hashes that commit 1b76cdd1 computed for the start of the golden log.
func TestEarlyLog_HasItsOldOutcomes(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	lines, w, early := readLines(t, goldenLog), newWorld(t), &EarlyReplay{}
	for i, want := range readLines(t, filepath.Join("testdata", "log", "hashes-early.txt")) {
		if lines[i] == "" {
			w, early = newWorld(t), &EarlyReplay{}
			continue
		}
		var c replogv1.Command
		if err := prototext.Unmarshal([]byte(lines[i]), &c); err != nil {
			t.Fatal(err)
		}
		w.doEarly(&c)
		if got := early.Hash(w.v()); got[:8] != want {
			t.Fatalf("%s:%d: state hash = %s, want %s", goldenLog, i+1, got, want)
		}
	}
}

func TestEarlyLog_KeepsWhatTodaysRulesRefuse(t *testing.T) {
	t.Parallel()
	as := func(user, token string, c *replogv1.Command) *replogv1.Command {
		c.Principal, c.Credential = user, string(model.TokenHash(hashOf(token)).ID())
		return c
	}
	operator := signIn("1", "ann.lee", "as operator")
	operator.GetSignIn().Role = string(model.RoleOperator)
	w := newWorld(t)
	for _, c := range []*replogv1.Command{
		operator,
		as("ann.lee", "as operator", createToken("deploy", model.RoleOperator, 0)),
		signIn("1", "ann.lee", "again", "a"), // today, the lower role would revoke the first token
		signIn("2", "annlee", "similar name"),
		createToken("annlee", model.RoleSubmitter, 0),
		as("root", "revoked meanwhile", setting(model.SettingPolicy, "fair")),
		createToken("ann", model.RoleSubmitter, 0),
		createToken(annsTwin, model.RoleSubmitter, 0),
	} {
		w.mustEarly(c)
	}
	if w.doEarly(signIn("3", "DEPLOY", "thief")).Rejection != model.RejectNameTaken {
		t.Error("a sign-in has got the name of a token")
	}
	w.must(regMaster("m1", "a:1"))
	for token, user := range map[string]string{
		"as operator": "ann.lee", "deploy": "deploy", "again": "ann.lee", "similar name": "annlee", annsTwin: annsTwin,
	} {
		w.wantHolder(token, user)
	}
	// New commands get today's rules.
	w.rejected(as("ann.lee", "as operator", createToken("later", model.RoleOperator, 0)), model.RejectNotOwner)
	id, _ := w.v().Settings().Identity("ann.lee")
	if id.Role != model.RoleSubmitter || id.ConfirmedWall != startWall+w.tick {
		t.Errorf("got %+v, want the role and the time of the last sign-in", id)
	}
}

func TestEarlyLog_PlacesAnExecutorWithItsHeapRoundedDown(t *testing.T) {
	t.Parallel()
	spec := sparkSpec()
	spec.Profile = model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 8003 + 800, Overhead: model.Overhead{BaseMiB: 800}}
	w := newWorld(t)
	w.mustEarly(setting(model.SettingPolicy, "fair"))
	w.mustEarly(regWorker("w1", 1, 4))
	p := placement(w.mustEarly(regApp(spec)).Job, "w1", 1, 1)
	p.MemoryMib = 2000 + 800
	if err := w.mustEarly(place(p)).Placements[0].Err(); err != nil {
		t.Error(err)
	}
}

// earlyServer is a Spark Connect server as commit 1b76cdd1 started it.
func earlyServer(user string) *replogv1.Command {
	c := startConnect(user, false, "")
	spec := codec.SpecFromProto(c.GetStartUserServer().GetSpec())
	spec.SparkSubmit = true
	spec.Command.Argv = strings.Fields("spark-submit --properties-file spark.conf --class org.codehaus.janino.SimpleCompiler " +
		"spark-internal .hearth-connect.java ConnectServer 1000 2000")
	spec.Files = []model.File{{Name: ".hearth-connect.java", Mode: 0o600, Data: []byte("class ConnectServer {}")}}
	c.GetStartUserServer().Spec = codec.SpecToProto(spec)
	return c
}

func TestEarlyState_WaitingServerStartsFromTheJar(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	server := w.mustEarly(earlyServer("ann")).Job
	w = w.restarted()
	w.must(regMaster("m1", "a:1"))
	want := strings.Fields("spark-submit --properties-file spark.conf --class io.hearthd.spark.connect.ConnectServer spark-internal 1000 2000")
	if spec := w.job(server).Spec; !slices.Equal(spec.Command.Argv, want) || len(spec.Files) != 0 {
		t.Errorf("got %q with the files %v, want %q and no source code", spec.Command.Argv, spec.Files, want)
	}
}

func earlyTeam() []*replogv1.Command {
	return []*replogv1.Command{
		createToken("ann", model.RoleSubmitter, 0), revokeToken(hashOf("ann")),
		createToken("carl", model.RoleSubmitter, 0), removeUser("carl"),
		asSubmitter("dora", "certificate", regApp(serviceSpec(1))),
		setSecret("dora", "db", "1", ""), removeUser("nobody"),
		linkUser("eve", "5"), linkUser("eve", ""), linkUser("finn", "6"), linkUser("finn", "7"),
		createToken("eve", model.RoleSubmitter, 0), revokeToken(hashOf("eve")),
	}
}

// A master whose state differs from the majority's stops.
func TestEarlyState_MastersAgreeWhereverTheirSnapshotsAre(t *testing.T) {
	t.Parallel()
	commands := func() []*replogv1.Command {
		return append(earlyTeam(), signIn("1", "bob", "first", "a"), earlyServer("bob"), signIn("1", "bob", "second", "b"))
	}
	var want string
	for snapshotAt := range len(commands()) + 1 {
		w := newWorld(t)
		for i, c := range commands() {
			w.after(1000).mustEarly(c)
			if i+1 == snapshotAt {
				w = w.restarted()
			}
		}
		w.must(regMaster("m1", "a:1"))
		if snapshotAt == 0 {
			want = w.v().HashString()
		}
		if got := w.restarted().v(); got.HashString() != want || got.Converting() {
			t.Errorf("with a snapshot after %d entries: got the hash %s (converting: %t), want %s", snapshotAt, got.HashString(), got.Converting(), want)
		}
		w.rejected(createToken(annsTwin, model.RoleSubmitter, 0), model.RejectNameTaken)
	}
}

// Saving a backup takes a snapshot on one master only. Without sign-ins, the log of the others shows neither form.
func TestEarlyState_AgreesWithAMasterThatHasNotConverted(t *testing.T) {
	t.Parallel()
	converted, unaware := newWorld(t), newWorld(t)
	var origin Origin
	for i, c := range earlyTeam() {
		converted.mustEarly(c)
		unaware.must(earlyTeam()[i])
		if err := origin.AddEntry(converted.earlyEntry(c)); err != nil || origin.Early() {
			t.Fatalf("entry %d: got %v and early = %t, want neither", i+1, err, origin.Early())
		}
	}
	converted = converted.restarted()
	converted.must(regMaster("m1", "a:1"))
	unaware.must(regMaster("m1", "a:1"))
	sameState(t, unaware.v(), converted.v())
}

// Commit 7fe250dc could open an early snapshot that had no secret. Its masters have not converted it, and may still run.
func TestEarlySnapshot_StaysAsALaterVersionHasTakenItOver(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.mustEarly(createToken("ann", model.RoleSubmitter, 0))
	entry, _ := EncodeBatch([]*replogv1.Command{signIn("1", "bob", "first")})
	var origin Origin
	if err := errors.Join(origin.AddSnapshot(bytes.NewReader(w.snapshot())), origin.AddEntry(entry)); err != nil || origin.Early() {
		t.Fatalf("got %v and early = %t, want neither", err, origin.Early())
	}
	w = w.restarted()
	if _, err := w.f.Apply(w.index+1, slices.Concat(entry, origin.Mark())); err != nil {
		t.Fatal(err)
	}
	if v := w.v(); v.s.uids.n != 1 || v.Converting() {
		t.Errorf("got %d claims (converting: %t), want only that of the later version", v.s.uids.n, v.Converting())
	}
}

func TestEarlyBackup_ClaimsTheUIDsOfItsUsers(t *testing.T) {
	t.Parallel()
	old := newCluster(t, "prod")
	old.mustEarly(createToken("ann", model.RoleSubmitter, 0))
	backup, err := ReadSnapshot(bytes.NewReader(old.snapshot()))
	if err != nil {
		t.Fatal(err)
	}

	rebuilt := newCluster(t, "new")
	rebuilt.install(rebuilt.v().Restored(backup, Rollback{Wall: startWall}))
	rebuilt.rejected(createToken(annsTwin, model.RoleSubmitter, 0), model.RejectNameTaken)

	squatted := newCluster(t, "squatted")
	squatted.must(createToken(annsTwin, model.RoleSubmitter, 0))
	squatted.restoreRefused(backup, "same Unix UID")
}

func TestEarlySnapshot_OpensOnlyIfItIsIntact(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile(filepath.Join("testdata", "snapshot", "format-1-early.snap"))
	if err != nil {
		t.Fatal(err)
	}
	v, err := ReadSnapshot(bytes.NewReader(data))
	if err != nil || v.s.uids.n == 0 || v.s.secrets.n == 0 {
		t.Fatalf("got %v, want a secret, and the claims of the users", err)
	}
	for i := 0; i < len(data); i += 7 {
		if _, err := ReadSnapshot(bytes.NewReader(flip(data, i))); err == nil || errors.Is(err, ErrVersion) {
			t.Fatalf("flip in byte %d: got %v, want corruption", i, err)
		}
	}
	for s := range v.Secrets {
		body := bytes.Clone(data[:len(data)-sha256.Size])
		body[bytes.Index(body, s.Ciphertext)] ^= 1
		if _, err := ReadSnapshot(bytes.NewReader(sealed(body))); err == nil || !strings.Contains(err.Error(), "state hash") {
			t.Errorf("changed secret with a valid checksum: got %v, want a wrong state hash", err)
		}
	}
}

func TestOrigin_RecognizesTheForm(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	current := func(c *replogv1.Command) []byte {
		entry, _ := EncodeBatch([]*replogv1.Command{c})
		return entry
	}
	elastic := func(minOverheadMiB int64) []byte {
		spec := sparkSpec()
		spec.Profile.MinCores, spec.Profile.Overhead.BaseMiB, spec.Profile.MinOverheadMiB = 1, 400, minOverheadMiB
		return current(regApp(spec))
	}
	stamped := func(version string) *replogv1.Command {
		c := regMaster("m1", "a:1")
		c.GetRegisterMaster().GetMaster().Version = version
		return c
	}
	earlySignIn := w.earlyEntry(signIn("1", "ann", "first"))
	for name, tc := range map[string]struct {
		log  [][]byte
		want bool
	}{
		"early sign-in":                 {[][]byte{earlySignIn}, true},
		"marked already":                {[][]byte{markedEarly(earlySignIn)}, true},
		"early executor size":           {[][]byte{elastic(0)}, true},
		"early server":                  {[][]byte{current(earlyServer("ann"))}, true},
		"early version":                 {[][]byte{current(stamped("v0.0.0-20270104061427-1b76cdd15059+dirty"))}, true},
		"later version":                 {[][]byte{earlySignIn, current(stamped("v0.0.0-20270105095819-7fe250dc1015"))}, false},
		"current sign-in":               {[][]byte{current(signIn("1", "ann", "first"))}, false},
		"current executor size":         {[][]byte{elastic(384)}, false},
		"taken over by a later version": {[][]byte{earlySignIn, elastic(384)}, false},
	} {
		var origin Origin
		for _, entry := range tc.log {
			if err := origin.AddEntry(entry); err != nil {
				t.Fatal(err)
			}
		}
		if origin.Early() != tc.want {
			t.Errorf("%s: early = %t, want %t", name, origin.Early(), tc.want)
		}
	}
}

func TestOrigin_NamesAnUnknownFieldAsAnotherVersion(t *testing.T) {
	t.Parallel()
	c := createToken("ann", model.RoleSubmitter, 0)
	c.GetCreateToken().ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 19, protowire.VarintType), 1))
	err := new(Origin).AddEntry(newWorld(t).earlyEntry(c))
	if !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "create_token") || strings.Contains(err.Error(), "corrupt") {
		t.Errorf("got %v, want ErrVersion with the name of the command", err)
	}
}

func TestOrigin_RefusesTheStampOfAnOlderCommit(t *testing.T) {
	t.Parallel()
	var origin Origin
	origin.addVersion("v0.0.0-20270103120345-c208e1e00000")
	if err := origin.Err(); !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "c208e1e0") {
		t.Errorf("got %v, want ErrVersion with that version", err)
	}
	origin.addVersion("v0.0.0-20270104061427-1b76cdd15059")
	if err := origin.Err(); err != nil {
		t.Errorf("after a supported version has run: got %v", err)
	}
}

func TestReadSnapshot_TellsAnotherVersionFromCorruption(t *testing.T) {
	t.Parallel()
	good := populatedWorld(t).snapshot()
	newer := append(bytes.Clone(good[:len(good)-sha256.Size]), make([]byte, 200<<10)...) // longer than the reader's buffer
	newer[len(snapshotMagic)+6] = 2
	_, err := ReadSnapshot(bytes.NewReader(sealed(newer)))
	if !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "format 2") || strings.Contains(err.Error(), "corrupt") {
		t.Errorf("format 2: got %v, want ErrVersion", err)
	}
	_, err = ReadSnapshot(bytes.NewReader(flip(good, len(snapshotMagic)+6)))
	if errors.Is(err, ErrVersion) || err == nil || !strings.Contains(err.Error(), "corrupt") {
		t.Errorf("flipped format: got %v, want corruption", err)
	}
}
