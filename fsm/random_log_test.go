package fsm_test

// The files random_log*_test.go generate the logs that replay_test.go replays. tools/record-log.sh also compiles them
// with old commits, so they use only those exported names that every commit with a fixture has. For the same reason
// they write commands in protobuf's text format, whose parser drops the fields that a commit does not know.

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

var recordTo = flag.String("record-log", "", "write a random log to this file; see tools/record-log.sh")

// releasedLevel is read before TestMain adds a level.
var releasedLevel = fsm.MaxFeatureLevel

// recordLog writes a zstd file that has two length-prefixed fields for each log entry: its bytes, and the result of
// describeOutcome. An empty entry starts a new cluster.
func recordLog(t *testing.T) {
	var log []byte
	rejections := map[string]int{}
	for i, theme := range themes() {
		for n := range theme.clusters {
			g := &generator{
				Rand: rand.New(rand.NewPCG(uint64(releasedLevel), uint64(100*i+n))), t: t, theme: theme, rejections: rejections,
				f: fsm.New(), tick: 1000,
			}
			g.record(nil, theme.name)
			g.run()
			log = append(log, g.log...)
		}
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(*recordTo, encoder.EncodeAll(log, nil), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The generator must keep up with the FSM, so this test runs it even if it records nothing.
func TestRandomLog(t *testing.T) {
	t.Parallel()
	if *recordTo != "" {
		recordLog(t)
		return
	}
	g := &generator{Rand: rand.New(rand.NewPCG(0, 0)), t: t, theme: themes()[0], rejections: map[string]int{}, f: fsm.New(), tick: 1000}
	g.run()
	if err := g.f.View().CheckInvariants(); err != nil {
		t.Error(err)
	}
}

// describeOutcome returns what every later version must reproduce. It leaves out why a command was rejected, because
// no master stores that. A few digits of the hash suffice, because a difference lasts for many entries.
func describeOutcome(results []fsm.Result, hash string) string {
	var words []string
	for _, res := range results {
		words = append(words, verb(res.Rejection))
		if res.Rejection == model.RejectNone && res.Job != "" {
			words = append(words, string(res.Job))
		}
		for _, p := range res.Placements {
			words = append(words, "("+verb(p.Rejection)+")")
		}
	}
	return strings.Join(words, " ") + ", hash " + hash[:4]
}

func verb(r model.Rejection) string {
	if r == model.RejectNone {
		return "accepted"
	}
	return "rejected"
}

// hadEffect is false for a rejected command, and for one whose placements or claims were all rejected.
func hadEffect(res fsm.Result) bool {
	placed := slices.ContainsFunc(res.Placements, func(p fsm.PlacementResult) bool { return p.Rejection == model.RejectNone })
	allRefused := len(res.Placements) > 0 && !placed
	return res.Rejection == model.RejectNone && !allRefused
}

// A theme concentrates a cluster's commands on some rules, which uniform choices would hardly ever reach.
type theme struct {
	name              string
	clusters, entries int
	weights           map[string]int // replace those of commandKinds; "*" stands for all other kinds
	jobs              int            // the usual number of active jobs
	kinds             []string       // of the submitted jobs; see generator.spec
	settings          string         // NAME=VALUE ...
	failPercent       int            // of the exits
	mutatePercent     int            // of the commands
	slowRaise         bool           // the cluster spends some time at each feature level
	early             bool           // its first entries are marked as the early form
	prepare           func(*generator)
}

func themes() []theme {
	all := []string{"batch", "gang", "service", "tasks", "spark", "driver", "spark driver", "context"}
	chains := map[string]int{"set_schedule": 25, "change_schedule": 15, "run_schedule": 300, "rerun": 50, "submit_job": 3, "kill_job": 15}
	access := map[string]int{
		"sign_in": 90, "link_user": 20, "create_token": 30, "revoke_token": 20, "remove_user": 10, "set_settings": 70,
		"set_secret": 40, "delete_secrets": 12, "set_schedule": 15, "record_audit": 10,
	}
	workers := map[string]int{"register_worker": 30, "mark_worker": 40, "leave_worker": 6, "drain_workers": 20, "undrain_workers": 15, "stop_drained": 25}
	preemption := map[string]int{"preempt": 200, "set_targets": 30, "report_executors": 80, "set_settings": 20}
	crashes := map[string]int{
		"*": 0, "submit_job": 20, "expire_jobs": 20, "check_named_job": 30, "place_executors": 150, "report_executors": 200, "set_targets": 3,
	}
	drains := map[string]int{
		"drain_workers": 40, "undrain_workers": 40, "stop_drained": 10, "set_targets": 25, "place_executors": 200, "preempt": 20, "kill_job": 1,
	}
	servers := map[string]int{"start_user_server": 70, "finish_app": 40, "set_targets": 20, "submit_job": 60}
	const (
		fair   = "policy=fair queue.a.weight=2 queue.b.max_cores=6 queue.b.preemptible=false"
		groups = "queue.a.weight=2 group.staff.member.ann=true group.staff.member.bob=true group.staff.queue.default=kill group.staff.queue.default=run"
		quotas = "user_waiting=4 user_waiting_size=1m user_cores=5 max_drivers=2 history_max_records=10 history_retention=1h"
	)
	steps := []string{"step", "step", "step", "step", "batch", "driver"}
	return []theme{
		{name: "mixed", clusters: 2, entries: 400, jobs: 10, kinds: all, failPercent: 40, mutatePercent: 2},
		{
			name: "raise", clusters: 3, entries: 250, jobs: 10, kinds: all,
			failPercent: 40, slowRaise: true, weights: map[string]int{"set_schedule": 30, "run_schedule": 50, "rerun": 20},
		},
		{name: "early", clusters: 2, entries: 250, jobs: 10, kinds: all, failPercent: 40, slowRaise: true, early: true, weights: access},
		{
			name: "early preemption", clusters: 1, entries: 400, jobs: 12, kinds: append(all, "spark", "spark", "spark"),
			settings: fair, slowRaise: true, early: true, weights: preemption,
		},
		{
			name: "malformed", clusters: 6, entries: 250, jobs: 20, kinds: all,
			settings: fair, mutatePercent: 90, weights: map[string]int{"*": 10, "submit_job": 150, "register_worker": 40},
		},
		{name: "chains", clusters: 3, entries: 500, jobs: 4, kinds: steps, settings: groups, failPercent: 15, weights: chains, prepare: (*generator).buildChain},
		{
			name: "failing chains", clusters: 3, entries: 400, jobs: 4, kinds: steps,
			settings: groups, failPercent: 45, weights: chains, prepare: (*generator).buildChain,
		},
		{name: "access", clusters: 3, entries: 330, jobs: 10, kinds: all, settings: groups, failPercent: 30, weights: access},
		{name: "workers", clusters: 2, entries: 350, jobs: 8, kinds: all, failPercent: 30, weights: workers},
		{name: "drains", clusters: 3, entries: 400, jobs: 4, kinds: []string{"service", "service", "spark", "tasks", "driver"}, settings: fair, weights: drains},
		{
			name: "preemption", clusters: 4, entries: 400, jobs: 12, kinds: append(all, "spark", "spark", "gang"),
			settings: fair, failPercent: 20, weights: preemption,
		},
		{name: "crashes", clusters: 6, entries: 300, jobs: 4, kinds: append(all, "service", "batch"), failPercent: 95, weights: crashes},
		{name: "notices", clusters: 3, entries: 400, jobs: 1, kinds: []string{"step", "step", "step", "service"}, failPercent: 50, weights: crashes},
		{name: "batch", clusters: 2, entries: 350, jobs: 4, kinds: []string{"batch", "gang"}, failPercent: 60, weights: crashes},
		{
			name: "spark", clusters: 2, entries: 450, jobs: 14, kinds: []string{"spark driver", "context", "context", "spark"},
			settings: groups, failPercent: 30, weights: servers,
		},
		{
			name: "quotas", clusters: 1, entries: 400, jobs: 10, kinds: all,
			settings: quotas, failPercent: 30, weights: map[string]int{"set_schedule": 40, "set_settings": 30},
		},
		{
			name: "limits", clusters: 1, entries: 100, jobs: 10, kinds: all,
			slowRaise: true, weights: map[string]int{"rerun": 100}, prepare: (*generator).exceedLimits,
		},
		{name: "limits of a job", clusters: 1, prepare: (*generator).exceedJobLimits},
	}
}

// generator writes the log of one cluster.
type generator struct {
	*rand.Rand
	t          *testing.T
	theme      theme
	rejections map[string]int // how often the log has each, by its text without names and numbers
	f          *fsm.FSM
	v          *fsm.View
	log        []byte
	tick       int64
	early      bool
	anonymous  bool // most callers have no credential
	serial     int
	sent       []*replogv1.Command // those with a request ID
}

const firstWall = 1796083200000 // 2026-12-01

func (g *generator) run() {
	g.v, g.early, g.anonymous = g.f.View(), g.theme.early, g.percent(20) && !g.theme.early
	for g.v.Cluster().IsZero() {
		c := g.parse(g.initCluster())
		if g.percent(g.theme.mutatePercent) {
			g.mutate(c)
		}
		g.apply([]*replogv1.Command{c})
	}
	for !g.theme.slowRaise && g.v.FeatureLevel() < releasedLevel {
		g.raise()
	}
	for setting := range strings.FieldsSeq(g.theme.settings) { // one by one, because old commits lack some
		g.do(g.settings(setting))
	}
	g.do(g.secret("cluster webhooks", "oncall"), g.secret("cluster webhooks", "pager"), g.secret("ann", "db"), g.secret("group staff", "s3"))
	for _, id := range workerIDs {
		g.do(g.registration(id))
	}
	if g.theme.prepare != nil {
		g.theme.prepare(g)
	}
	for i := range g.theme.entries {
		stage := uint32(i * int(releasedLevel+1) / g.theme.entries)
		g.early = g.early && i < g.theme.entries/2
		if !g.early && g.v.FeatureLevel() < min(stage, releasedLevel) {
			g.raise()
		}
		g.passTime()
		batch := []*replogv1.Command{g.command()}
		for g.percent(15) {
			batch = append(batch, g.command())
		}
		g.apply(batch)
	}
}

// rejectEveryKind sends requests from the future, because the handlers of some commands reject nothing.
func (g *generator) rejectEveryKind() {
	for _, kind := range commandKinds() {
		if c := g.parse(kind.name + ` {} request_id: "r" base: 1000000`); c.GetKind() != nil {
			g.apply([]*replogv1.Command{c})
		}
	}
}

func (g *generator) raise() {
	g.do(fmt.Sprintf("raise_feature_level {level: %d}", g.v.FeatureLevel()+1))
}

// passTime mostly takes small steps, and often stops next to a deadline.
func (g *generator) passTime() {
	switch n := g.IntN(1000); {
	case n < 2:
		g.tick += pick[int64](g, 3_600_000, 86_400_000, 100*86_400_000)
	case n < 15 && g.theme.jobs < 3:
		g.tick += 90 * 60_000 // model.QuietMs
	case n < 50:
		g.tick += pick[int64](g, 30_000, 60_000, 120_000, 300_000, 600_000, 1_800_000)
	case n < 600:
		g.tick += pick[int64](g, 1000, 1000, 1000, 2000, 5000, 10_000)
	}
}

var namesAndNumbers = regexp.MustCompile(`"[^"]*"|\S*[\d@]\S*|\b(ann|bob|eve|load|clean|report|export)\b`)

// command draws commands of one kind until the FSM would accept one, or reject it for a reason that is still rare.
func (g *generator) command() *replogv1.Command {
	if len(g.sent) > 0 && g.percent(1) {
		return pick(g, g.sent...)
	}
	kind := g.kind()
	for try := 0; ; try++ {
		c := g.parse(kind.generate(g))
		if c.GetKind() == nil { // this commit does not have it
			return g.command()
		}
		if g.percent(g.theme.mutatePercent) && c.GetRaiseFeatureLevel() == nil {
			g.mutate(c)
		}
		if g.percent(10) {
			g.identify(c)
		}
		res := g.v.DryRun(c)
		if hadEffect(res) {
			return c
		}
		text := res.Text
		if len(res.Placements) > 0 {
			text = res.Placements[0].Text
		}
		text = kind.name + namesAndNumbers.ReplaceAllString(text[:min(len(text), 120)], "")
		if g.rejections[text] < 2 || g.percent(5) {
			g.rejections[text]++
			return c
		}
		if try%4 == 3 {
			kind = g.kind()
		}
	}
}

func (g *generator) kind() commandKind {
	kinds, total := commandKinds(), 0
	for i, k := range kinds {
		for _, name := range []string{"*", k.name} {
			if weight, ok := g.theme.weights[name]; ok {
				kinds[i].weight = weight
			}
		}
		total += kinds[i].weight
	}
	for i, n := 0, g.IntN(total); ; i++ {
		n -= kinds[i].weight
		if n < 0 {
			return kinds[i]
		}
	}
}

// identify gives a command a request ID. Some of these requests claim to come from the future.
func (g *generator) identify(c *replogv1.Command) {
	c.RequestId, c.Base = fmt.Sprint("r", g.next()), g.v.Index()
	if g.percent(10) {
		c.Base++
	}
	g.sent = append(g.sent, c)
}

func (g *generator) parse(text string) *replogv1.Command {
	c := &replogv1.Command{}
	if err := (prototext.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(text), c); err != nil {
		g.t.Fatalf("%v: %s", err, text)
	}
	c.Tick, c.Wall = g.tick, g.wall()
	return c
}

func (g *generator) wall() int64 { return firstWall + g.tick }

// do applies commands as one entry.
func (g *generator) do(texts ...string) []fsm.Result {
	var batch []*replogv1.Command
	for _, text := range texts {
		batch = append(batch, g.parse(text))
	}
	return g.apply(batch)
}

func (g *generator) apply(commands []*replogv1.Command) []fsm.Result {
	batch := &replogv1.Batch{}
	if err := (prototext.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(fmt.Append(nil, "early: ", g.early), batch); err != nil {
		g.t.Fatal(err)
	}
	batch.Commands = commands
	entry, err := proto.MarshalOptions{Deterministic: true}.Marshal(batch)
	if err != nil {
		g.t.Fatal(err)
	}
	out, err := g.f.Apply(g.v.Index()+1, entry)
	if err != nil {
		g.t.Fatal(err)
	}
	g.v = g.f.View()
	g.record(entry, describeOutcome(out.Results, g.v.HashString()))
	return out.Results
}

func (g *generator) record(entry []byte, outcome string) {
	g.log = protowire.AppendString(protowire.AppendBytes(g.log, entry), outcome)
}

func (g *generator) next() int {
	g.serial++
	return g.serial
}

func (g *generator) percent(n int) bool { return g.IntN(100) < n }

// maybe returns text in n percent of the calls.
func (g *generator) maybe(n int, format string, args ...any) string {
	if !g.percent(n) {
		return ""
	}
	return " " + fmt.Sprintf(format, args...) + " "
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// pickFrom prefers the records that match, and returns an empty one if there is none at all.
func pickFrom[T any](g *generator, records func(func(*T) bool), match func(*T) bool) *T {
	all := slices.Collect(records)
	matching := slices.DeleteFunc(slices.Clone(all), func(r *T) bool { return match != nil && !match(r) })
	switch {
	case len(matching) > 0 && g.percent(92):
		return pick(g, matching...)
	case len(all) > 0 && g.percent(80):
		return pick(g, all...)
	}
	return new(T)
}
