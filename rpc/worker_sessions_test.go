package rpc

import (
	"io"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// memStream is an in-memory worker session.
type memStream struct {
	up   []*pb.WorkerUp
	down []*pb.WorkerDown
}

type (
	leaderEnd struct{ *memStream }
	workerEnd struct{ *memStream }
)

func (l leaderEnd) Send(m *pb.WorkerDown) error   { l.down = append(l.down, m); return nil }
func (l leaderEnd) Recv() (*pb.WorkerUp, error)   { return pop(&l.up) }
func (l workerEnd) Send(m *pb.WorkerUp) error     { l.up = append(l.up, m); return nil }
func (l workerEnd) Recv() (*pb.WorkerDown, error) { return pop(&l.down) }

func pop[M any](list *[]*M) (*M, error) {
	if len(*list) == 0 {
		return nil, io.EOF
	}
	m := (*list)[0]
	*list = (*list)[1:]
	return m, nil
}

// drawLaunches generates requests for a few applications, each with a fixed spec.
func drawLaunches(t *rapid.T) []wire.WorkerDown {
	rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
	specs := make(map[model.JobID]wire.LaunchSpec)
	list := make([]wire.WorkerDown, rapid.IntRange(1, 20).Draw(t, "requests"))
	for i := range list {
		if rapid.IntRange(0, 9).Draw(t, "kind") == 0 {
			list[i].AppEnded = &wire.AppEndedNotice{App: "app-20261130061500-0009"}
			continue
		}
		l := &wire.LaunchRequest{}
		fill(rnd, reflect.ValueOf(l).Elem())
		l.Ref.Job = rapid.SampledFrom([]model.JobID{"app-20261130061500-0001", "app-20261130061500-0002", "driver-20261130061500-0001"}).Draw(t, "app")
		if spec, known := specs[l.Ref.Job]; known && !model.IsDriver(l.Ref.Job) {
			l.Spec = spec
		}
		specs[l.Ref.Job] = l.Spec
		l.Fence = wire.Fence{Term: 3, ViewIndex: uint64(rapid.IntRange(7, 8).Draw(t, "view"))}
		l.MasterAddr = []string{"10.0.0.1:7070"}
		list[i].Launch = l
	}
	return list
}

func TestLaunchBatch_RoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		link := &memStream{}
		leader, worker := newWorkerStream(leaderEnd{link}), &launchReader{rawStream: workerEnd{link}}
		sent := drawLaunches(t)
		if err := leader.SendAll(sent); err != nil {
			t.Fatal(err)
		}
		for i, m := range link.down {
			link.down[i] = overWire(t, m)
		}
		for _, want := range sent {
			m, err := worker.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := convert.WorkerDownFromProto(m); !cmp.Equal(want, got) {
				t.Fatalf("changed on the way (-sent +got):\n%s", cmp.Diff(want, got))
			}
		}
		if m, err := worker.Recv(); err == nil {
			t.Fatalf("got %v, which was not sent", m)
		}
	})
}

func TestLaunchBatch_SendsSpecOnce(t *testing.T) {
	t.Parallel()
	link := &memStream{}
	leader := newWorkerStream(leaderEnd{link})
	var list []wire.WorkerDown
	for n := range 64 {
		list = append(list, wire.WorkerDown{Launch: &wire.LaunchRequest{
			Ref:  model.ExecutorRef{Job: "app-20261130061500-0001", Executor: model.ExecutorID(n)},
			Spec: wire.LaunchSpec{Kind: model.KindBatch, Gang: &wire.Gang{Hosts: []string{"a"}}}, Index: n,
		}})
	}
	if err := leader.SendAll(list); err != nil {
		t.Fatal(err)
	}
	if len(link.down) != 1 {
		t.Fatalf("%d messages, want 1", len(link.down))
	}
	described := 0
	for _, o := range link.down[0].GetLaunches().GetRequests() {
		if o.GetSpec() != nil {
			described++
		}
	}
	if described != 1 {
		t.Errorf("%d specs, want 1", described)
	}
}
