package fsm

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// The golden log has one command per line. An empty line starts a new cluster. The hash file has the
// start of the state hash after each line.
var (
	goldenLog    = filepath.Join("testdata", "log", "commands.txtpb")
	goldenHashes = filepath.Join("testdata", "log", "hashes.txt")
)

// Masters of different versions apply the same log, so a change of outcome needs a feature level. Before
// the first release, delete the hash file and run with -update instead.
func TestApply_GoldenLog(t *testing.T) { // not parallel: it writes the files that the next test reads
	if _, err := os.Stat(goldenLog); err != nil {
		writeMissing(t, goldenLog, randomLog(t))
	}
	kinds := map[model.Kind]bool{}
	got := replayGoldenLog(t, func(*replogv1.Command) {}, func(v *View) {
		v.History("", func(r *model.HistoryRecord) bool {
			kinds[r.Kind] = kinds[r.Kind] || r.Last != nil
			return true
		})
	})
	writeMissing(t, goldenHashes, []byte(strings.Join(got, "\n")+"\n"))
	wantGoldenHashes(t, got)
	for _, kind := range []model.Kind{model.KindJob, model.KindService, model.KindTasks, model.KindSpark, model.KindDriver} {
		if !kinds[kind] {
			t.Errorf("no workload of kind %s runs and terminates in the golden log", kind)
		}
	}
}

// The FSM builds its own messages from those in commands, so this rewords most of them too.
func TestApply_MessagesDoNotChangeTheHash(t *testing.T) {
	t.Parallel()
	wantGoldenHashes(t, replayGoldenLog(t, func(c *replogv1.Command) { reword(c.ProtoReflect()) }, func(*View) {}))
}

// reword replaces every reason in m.
func reword(m protoreflect.Message) {
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.Name() == "reason":
			m.Set(fd, protoreflect.ValueOfString("in other words"))
		case fd.Message() != nil && fd.IsList():
			for i := range v.List().Len() {
				reword(v.List().Get(i).Message())
			}
		case fd.Message() != nil:
			reword(v.Message())
		}
		return true
	})
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v (run with -update)", err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// replayGoldenLog applies each command after editing it, and returns the hashes. It calls done with
// the final state of each cluster.
func replayGoldenLog(t *testing.T, edit func(*replogv1.Command), done func(*View)) (hashes []string) {
	t.Helper()
	w := newWorld(t)
	for _, line := range readLines(t, goldenLog) {
		if line == "" {
			done(w.v())
			w, hashes = newWorld(t), append(hashes, "")
			continue
		}
		var c replogv1.Command
		if err := prototext.Unmarshal([]byte(line), &c); err != nil {
			t.Fatalf("%s:%d: %v", goldenLog, len(hashes)+1, err)
		}
		edit(&c)
		w.do(&c)
		hashes = append(hashes, w.v().HashString()[:8])
	}
	return hashes
}

func wantGoldenHashes(t *testing.T, got []string) {
	t.Helper()
	want := readLines(t, goldenHashes)
	if len(got) != len(want) {
		t.Fatalf("%d hashes for %d lines of the log", len(want), len(got))
	}
	for i := range got {
		if got[i] != want[i] {
			t.Fatalf("%s:%d: state hash = %s, want %s", goldenLog, i+1, got[i], want[i])
		}
	}
}

// randomLog returns a new golden log. It keeps the random commands that change the state.
func randomLog(t *testing.T) []byte {
	var log []byte
	for seed := range 8 {
		log = append(log, rapid.Custom(func(rt *rapid.T) (lines []byte) {
			w := newWorld(t)
			script := []*replogv1.Command{regWorker("w1", 1, 6), regWorker("w2", 1, 6), regWorker("w3", 1, 6)}
			for i := range 300 {
				c := gen{rt, w.v()}.command()
				if i < len(script) {
					c = script[i]
				}
				w.after(rapid.SampledFrom([]int64{0, 1, 500, 2000, 11_000}).Draw(rt, "pass"))
				// Later commands refer to log indexes, so a dropped command must not use one.
				trial := &world{t: t, f: New(), index: w.index, tick: w.tick}
				if err := trial.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
					t.Fatal(err)
				}
				if trial.do(c); trial.v().Hash() == w.v().Hash() {
					continue
				}
				w.do(c)
				lines = fmt.Appendf(lines, "%s\n", strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(c)), " "))
			}
			return append(lines, '\n')
		}).Example(seed)...)
	}
	return log
}
