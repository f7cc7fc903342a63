package fsm_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	// newestLog is recorded by the work tree. Each of the others is named after the commit or the tag that recorded it,
	// and tools/check-stored.sh fails if it changes.
	newestLog = "testdata/replay/newest.zst"
	// earlyLog needs the conversion that a master gives to a log of that commit.
	earlyLog = "testdata/replay/1b76cdd1.zst"
)

func TestReplay_OldLogsKeepTheirOutcomes(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	paths, _ := filepath.Glob("testdata/replay/*.zst")
	for _, path := range paths {
		if path == newestLog {
			continue
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			replay(t, path, "An old log must keep its outcomes: apply the changed rule only at a feature level that has no fixture. "+
				"See docs/internals/adr/0023-feature-levels.md.", func(*replogv1.Command, fsm.Result) {})
		})
	}
}

func TestReplay_EveryFixtureHasALog(t *testing.T) {
	t.Parallel()
	fixtures, _ := filepath.Glob("../cmd/testdata/releases/*/data.tar.gz")
	if len(fixtures) == 0 {
		t.Fatal("found no fixtures")
	}
	for _, fixture := range fixtures {
		name := filepath.Base(filepath.Dir(fixture))
		// 2112c916 defines the level of a0881adb, whose logs can have other outcomes. See docs/operators/upgrade-steps.md.
		if _, err := os.Stat("testdata/replay/" + name + ".zst"); err != nil && name != "a0881adb" {
			t.Errorf("%v: make -C deploy release-fixture adds the log with the fixture", err)
		}
	}
}

func TestReplay_NewestLogHasEveryCommand(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	kinds := (&replogv1.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind")
	seen, level := map[string]bool{}, uint32(1)
	const fix = "run tools/record-log.sh"
	replay(t, newestLog, "If you have changed a rule on purpose, and the older logs still replay, "+fix+".", func(c *replogv1.Command, res fsm.Result) {
		name := string(c.ProtoReflect().WhichOneof(kinds).Name())
		if hadEffect(res) {
			seen["accepted "+name], level = true, max(level, c.GetRaiseFeatureLevel().GetLevel())
		} else {
			seen["rejected "+name] = true
		}
	})
	if level != releasedLevel {
		t.Errorf("%s reaches feature level %d, want %d: %s", newestLog, level, releasedLevel, fix)
	}
	for i := range kinds.Fields().Len() {
		name := string(kinds.Fields().Get(i).Name())
		for _, want := range []string{"accepted " + name, "rejected " + name} {
			if !seen[want] {
				t.Errorf("%s has no %s: generate one in commandKinds in fsm/random_log_commands_test.go, and %s", newestLog, want, fix)
			}
		}
	}
}

// replay applies a file that recordLog has written, and stops at the first entry that has another outcome.
func replay(t *testing.T, path, advice string, visit func(*replogv1.Command, fsm.Result)) {
	t.Helper()
	var (
		f     *fsm.FSM
		early *fsm.EarlyReplay
		theme string
	)
	for log, cluster := readLog(t, path), 0; len(log) > 0; {
		entry, n := protowire.ConsumeBytes(log)
		want, m := protowire.ConsumeString(log[max(n, 0):])
		if n < 0 || m < 0 {
			t.Fatalf("%s is corrupt", path)
		}
		log = log[n+m:]
		if len(entry) == 0 {
			f, early, theme, cluster = fsm.New(), &fsm.EarlyReplay{}, want, cluster+1
			continue
		}
		if path == earlyLog {
			entry = early.Mark(entry)
		}
		var batch replogv1.Batch
		if err := proto.Unmarshal(entry, &batch); err != nil {
			t.Fatal(err)
		}
		index := f.View().Index() + 1
		out, err := f.Apply(index, entry)
		if err != nil {
			t.Fatal(err)
		}
		hash := f.View().HashString()
		if path == earlyLog {
			hash = early.Hash(f.View())
		}
		if got := describeOutcome(out.Results, hash); got != want {
			var commands strings.Builder
			for i, c := range batch.GetCommands() {
				text := prototext.MarshalOptions{}.Format(c)
				commands.WriteString("\n" + text[:min(len(text), 1000)] + "\n\t" + verb(out.Results[i].Rejection) + " " + out.Results[i].Text)
			}
			t.Fatalf("%s, cluster %d (%s), entry %d, feature level %d:\ngot  %s\nwant %s\n%s%s",
				path, cluster, theme, index, f.View().FeatureLevel(), got, want, advice, &commands)
		}
		for i, c := range batch.GetCommands() {
			visit(c, out.Results[i])
		}
	}
}

func readLog(t *testing.T, path string) []byte {
	t.Helper()
	compressed, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	log, err := decoder.DecodeAll(compressed, nil)
	if err != nil {
		t.Fatal(err)
	}
	return log
}
