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
	"github.com/hearthd/hearth/test/support/testtier"
)

// The golden log has one command per line. An empty line starts a new cluster. The hash file has the
// start of the state hash after each line.
var (
	goldenLog    = filepath.Join("testdata", "log", "commands.txtpb")
	goldenHashes = filepath.Join("testdata", "log", "hashes.txt")
)

// Masters of different versions apply the same log, so a change of outcome needs a feature level.
func TestApply_GoldenLog(t *testing.T) { // not parallel: it writes the files that the next test reads
	if _, err := os.Stat(goldenLog); err != nil {
		writeMissing(t, goldenLog, append(randomLog(t), scriptedLog(t)...))
	}
	kinds := map[model.Kind]bool{}
	got := replayGoldenLog(t, func(*replogv1.Command) {}, func(v *View) {
		v.History(func(r *model.HistoryRecord) bool {
			kinds[r.Kind] = kinds[r.Kind] || r.Last != nil
			return true
		})
	})
	writeMissing(t, goldenHashes, []byte(strings.Join(got, "\n")+"\n"))
	wantGoldenHashes(t, got)
	for _, kind := range []model.Kind{model.KindBatch, model.KindService, model.KindTasks, model.KindSpark, model.KindDriver} {
		if !kinds[kind] {
			t.Errorf("no job of kind %s runs and terminates in the golden log", kind)
		}
	}
}

// A command counts only if it changes the state: Preempt succeeds even if all of its claims are rejected.
func TestApply_GoldenLogAcceptsEveryCommand(t *testing.T) {
	t.Parallel()
	var lines []*replogv1.Command // nil between clusters
	hashes := replayGoldenLog(t, func(c *replogv1.Command) { lines = append(lines, c) }, func(*View) { lines = append(lines, nil) })
	for i := range kinds().Len() {
		kind := kinds().Get(i)
		accepted := kind.Name() == "checkpoint" // it never changes the state; see TestCheckpoint_ChangesNothing
		for n := 1; n < len(lines); n++ {
			accepted = accepted || lines[n-1] != nil && lines[n].ProtoReflect().Has(kind) && hashes[n] != hashes[n-1]
		}
		if !accepted {
			t.Errorf("%s has no accepted %s command; see docs/internals/checklists/new-command.md", goldenLog, kind.Name())
		}
	}
}

// The FSM builds its own messages from those in commands, so this rewords most of them too.
func TestApply_MessagesDoNotChangeTheHash(t *testing.T) {
	testtier.Long(t)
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
				lines = appendLine(lines, c)
			}
			return append(lines, '\n')
		}).Example(seed)...)
	}
	return log
}

func appendLine(log []byte, c *replogv1.Command) []byte {
	return fmt.Appendf(log, "%s\n", strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(c)), " "))
}

// scriptedLog returns the clusters of a new golden log that random commands do not reach.
func scriptedLog(t *testing.T) (log []byte) {
	for _, script := range []func(*world){
		scriptPreemption, scriptOperations, scriptGang, scriptReservation, scriptSchedule, scriptSignOn, scriptLevel2Jobs, scriptChain,
		scriptLogOut,
	} {
		w := newWorld(t)
		w.log = &log
		script(w)
		log = append(log, '\n')
	}
	return log
}

func scriptLogOut(w *world) {
	for level := uint32(FeatureLevel2); level <= FeatureLevel4; level++ {
		w.must(raiseLevel(level))
	}
	w.must(createToken("ann", model.RoleViewer, 0))
	w.must(endSessions("ann"))
}

func scriptSignOn(w *world) {
	w.must(signIn("1", "ann", "first", "a"))
	w.must(signIn("1", "ann", "second", "b"))
	w.must(linkUser("ann", ""))
	w.must(linkUser("ann", "2"))
	w.must(removeUser("ann"))
}

// scriptReservation preempts a whole gang, a driver and a stopping executor for a reservation.
func scriptReservation(w *world) {
	w.withWorkers(1, 4).must(setting(model.SettingPolicy, "fair"))
	gang, killed := w.must(regApp(gangOf(batchSpec(2, 2)))).Job, w.must(regApp(serviceSpec(1))).Job
	member := placement(gang, "w1", 1, 1)
	member.Gang = 1
	w.must(place(member, member, placement(killed, "w1", 1, 1)))
	d := w.must(submitDriver(driverOf(true))).Job
	w.claimed(model.Claim{Kind: model.ClaimReserve, Claimant: d})
	w.must(place(driverPlacement(d, "w1", 1)))
	bens := w.must(fromUser("ben", regApp(serviceSpec(4)))).Job
	for _, kind := range []model.ClaimKind{model.ClaimReserve, model.ClaimRelease, model.ClaimReserve} {
		w.claimed(model.Claim{Kind: kind, Claimant: bens})
	}
	w.must(killJob(killed))
	for _, c := range []model.Claim{takes(bens, 1, killed, 0), takes(bens, 1, d, 1), takes(bens, 1, gang, 0, 1)} {
		w.claimed(c)
		for _, v := range c.Victims {
			w.report1("w1", ended(v.Ref.Job, int(v.Ref.Executor), model.ExecutorKilled, model.CauseKill, -1, 15))
		}
		w.placed(bens, "w1", 1)
	}
}

func scriptPreemption(w *world) {
	c := w.splitting(2)
	anns, bens := c.Victims[0].Ref.Job, c.Claimant
	w.must(claims(takes(bens, 3, anns, 0), takes(bens, 1, anns), takes(bens, 1, anns, 9))) // all rejected
	w.claimed(c)
	w.report1("w1", ended(anns, 0, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.must(place(placement(bens, "w1", 1, 1), placement(bens, "w1", 1, 1), placement(anns, "w1", 1, 2)))
	d := w.must(fromUser("cy", submitDriver(driverOf(false)))).Job
	w.must(setting("queue.default.preemptible", "false"))
	w.must(claims(takes(d, 1, bens, 1))) // exempt
	w.must(setting("queue.default.preemptible", "true"))
	w.must(claims(takes(d, 1, bens, 0, 1))) // one victim too many
	w.claimed(takes(d, 1, bens, 1))
	w.after(10 * rigMinute).must(expireJobs(d))
}

func scriptOperations(w *world) {
	w.withWorkers(1, 4).must(regMaster("m1", "a:1"))
	job := w.endedJob("cy", batchSpec(1, 1))
	w.killJob(w.must(rerunIn(w.v(), job)).Job)
	w.must(removeMaster("m1"))
	w.must(createToken("ann", model.RoleSubmitter, 0))
	w.must(revokeToken(hashOf("ann")))
	w.must(setSecret("ann", "db", "1", ""))
	w.must(deleteSecrets("ann", "db", false))
	w.must(startConnect("bob", false, ""))
	w.must(startConnect("bob", false, ""))
	w.must(killJob(w.must(startConnect("bob", true, "1")).Job))
	app := w.must(withID(regApp(taskSpec()), "request-1", 0)).Job
	w.must(withID(regApp(taskSpec()), "request-1", 0))
	w.must(confirm(app, int32(w.placed(app, "w1", 1))))
	w.must(drain(model.Drain{}, "w1"))
	w.must(stopDrained("w1", w.index, "replaced", model.ExecutorRef{Job: app}))
	w.must(targets(app, 0, 3))
	w.must(noteApp(app, "quarantined"))
	w.must(excludeWorker("w1", "", false))
	w.must(checkNamedJob("copies"))
	w.must(raiseLevel(2))
	w.must(removeUser("ann"))
}

func scriptGang(w *world) {
	j := batchRig{w, w.withWorkers(2, 4).must(regApp(gangSpec(2, 1))).Job}
	j.startGang("w1", "w2")
	j.exit(0, model.CauseApp)
	j.exit(1, model.CauseKill)
	j.startGang("w2", "w2")
	j.exit(2, model.CauseApp)
	j.report1("w2", stateReport(j.id, 3, model.ExecutorStuck))
}
