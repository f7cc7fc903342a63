package session

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

func TestDriverSession_IncrementalMatchesFullDiff(t *testing.T) {
	m := newTestManager(t)
	hello(t, m, 1)
	spec := model.JobSpec{
		Name: "two", Kind: model.KindService, Executors: 2,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	app := commit(t, m, &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
		Spec: codec.SpecToProto(spec), Token: command.NewSecret(),
	}}})
	p := model.Placement{Job: app.Job, Worker: workerID, Incarnation: 1, Cores: 1, MemoryMiB: 64, Secret: "secret"}
	commit(t, m, command.PlaceExecutors([]model.Placement{p, p}))
	refs := []model.ExecutorRef{{Job: app.Job, Executor: 0}, {Job: app.Job, Executor: 1}}
	changes, unwatch := m.Hub.WatchExecutors(app.Job)
	defer unwatch()
	changes.Drain(nil)
	newSession := func() *driverSession {
		return &driverSession{m: m, hello: wire.DriverHello{App: app.Job}, sent: map[model.ExecutorID]sentExecutor{}}
	}
	incremental, full := newSession(), newSession()
	first := incremental.diffAll(m.View())
	if len(first) != 2 {
		t.Fatalf("initial diff has %d executors, want 2: %+v", len(first), first)
	}
	full.diffAll(m.View())

	failed := model.ExecutorReport{Ref: refs[0], State: model.ExecutorFailed, Cause: model.CauseApp, ExitCode: 3, PID: 42, Reason: "exit code 3"}
	for seq, report := range []model.ExecutorReport{running(refs[0]), running(refs[1]), failed} {
		commit(t, m, command.ReportExecutors(workerID, wire.WorkerReport{
			Incarnation: 1, Seq: uint64(seq) + 1, Executors: []model.ExecutorReport{report},
		}))
		touched, all := changes.Drain(nil)
		if all {
			t.Fatal("precondition failed: the watch requested a full scan")
		}
		v := m.View()
		got, want := incremental.diff(v, touched), full.diffAll(v)
		byID := func(a, b wire.DriverExecutor) int { return int(a.ID) - int(b.ID) }
		slices.SortFunc(got, byID)
		slices.SortFunc(want, byID)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("report %d of %s (-full +incremental):\n%s", seq+1, report.Ref, diff)
		}
		if !slices.ContainsFunc(got, func(e wire.DriverExecutor) bool { return e.ID == report.Ref.Executor && e.State == report.State }) {
			t.Errorf("report %d: diff lacks %s in state %s: %+v", seq+1, report.Ref, report.State, got)
		}
	}
	if _, sent := incremental.sent[refs[0].Executor]; sent {
		t.Errorf("%s is still tracked after terminating", refs[0])
	}
}

// confirmRecorder records the executors of the confirmations that are proposed, and commits none.
type confirmRecorder struct {
	Node
	proposed [][]int32
}

func (n *confirmRecorder) ProposeDeferred(_ context.Context, cmds []*replogv1.Command, _ time.Duration) (func() ([]fsm.Result, error), error) {
	n.proposed = append(n.proposed, cmds[0].GetConfirmExecutors().GetExecutors())
	return func() ([]fsm.Result, error) { return []fsm.Result{{}}, nil }, nil
}

func TestDriverSession_ProposesOnlyConfirmationsWithAnEffect(t *testing.T) {
	m := newTestManager(t)
	hello(t, m, 1)
	spec := model.JobSpec{
		Name: "two", Kind: model.KindService, Executors: 2,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	app := commit(t, m, &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
		Spec: codec.SpecToProto(spec), Token: command.NewSecret(),
	}}}).Job
	p := model.Placement{Job: app, Worker: workerID, Incarnation: 1, Cores: 1, MemoryMiB: 64, Secret: "secret"}
	commit(t, m, command.PlaceExecutors([]model.Placement{p, p}))
	commit(t, m, command.ConfirmExecutors(app, []model.ExecutorID{0}))
	node := &confirmRecorder{Node: m.Node}
	m.Node = node
	s := &driverSession{m: m, hello: wire.DriverHello{App: app}}
	if err := errors.Join(s.confirm(t.Context(), []model.ExecutorID{0, 7}), s.confirm(t.Context(), []model.ExecutorID{1, 0, 1, -1})); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([][]int32{{1}}, node.proposed); diff != "" {
		t.Errorf("proposed confirmations (-want +got):\n%s", diff)
	}
}

// A cluster-mode driver has no token, so an empty one must not get past the check.
func TestDriverSession_RejectsClusterModeDriver(t *testing.T) {
	m := newTestManager(t)
	spec := model.JobSpec{Name: "job", Kind: model.KindService, Executors: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64}}
	spec.Command.Argv = []string{"true"}
	app := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: command.NewSecret()} // so that the cluster is not empty
	commit(t, m, &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: app}})
	spec.Kind, spec.Executors = model.KindDriver, 0
	submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)}
	driver := commit(t, m, &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: submit}}).Job

	s := &driverSession{m: m, hello: wire.DriverHello{App: driver}}
	if err := s.serve(t.Context()); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestDriverSession_VictimIsOverdueUnlessItHandsOver(t *testing.T) {
	m, _ := runSparkExecutor(t, model.PausesOption)
	var e model.Executor
	m.View().AllExecutors(func(found *model.Executor) bool { e = *found; return false })
	e.State = model.ExecutorDecommissioning
	s := &driverSession{m: m}
	for extraMs, want := range map[int64]bool{0: true, model.HandoverMs: false} {
		e.PreemptTick = m.Node.ClusterTick() + m.View().Settings().PreemptGraceMs + extraMs
		if got := s.overdue(m.View(), &e); got != want {
			t.Errorf("with %d ms more grace: got %t, want %t", extraMs, got, want)
		}
	}
}
