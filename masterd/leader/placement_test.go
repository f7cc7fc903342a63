package leader

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

func TestPlacements_FitInLogEntries(t *testing.T) {
	var large, small []model.Placement
	var addrs []string
	for n := range 1000 {
		addrs = append(addrs, fmt.Sprintf("0000:%02x:%02x.0", n>>8, n&0xff))
	}
	for n := range 200 {
		p := model.Placement{Job: "app-20261130061500-0001", Worker: model.WorkerID(fmt.Sprintf("worker-%d", n)), Incarnation: 1, Cores: 1, MemoryMiB: 64}
		small = append(small, p)
		p.Resources = model.Resources{"gpu": addrs}
		large = append(large, p)
	}
	for name, plan := range map[string][]model.Placement{"small ones": small, "large ones": large, "none": nil} {
		t.Run(name, func(t *testing.T) {
			n := 0
			for _, cmd := range placements(plan) {
				list := cmd.GetPlaceExecutors().GetPlacements()
				if size := proto.Size(cmd); size > raftnode.DefaultMaxBatchBytes/2 || len(list) > maxPlacementsCmd {
					t.Errorf("a command has %d placements in %d bytes", len(list), size)
				}
				for _, p := range list {
					if got, want := p.GetWorker(), string(plan[n].Worker); got != want {
						t.Fatalf("placement %d is on %s, want %s", n, got, want)
					}
					n++
				}
			}
			if n != len(plan) {
				t.Errorf("got %d placements, want %d", n, len(plan))
			}
		})
	}
}

func TestPlacements_KeepsGangsTogether(t *testing.T) {
	gang := func(n int, number uint32) []model.Placement {
		out := make([]model.Placement, n)
		for i := range out {
			out[i] = model.Placement{Job: "app-20261130061500-0001", Worker: "w1", Incarnation: 1, Cores: 1, MemoryMiB: 64, Gang: number}
		}
		return out
	}
	plan := append(gang(40, 0), gang(30, 1)...)
	plan = append(plan, gang(200, 2)...)
	plan = append(plan, gang(70, 0)...)
	in := map[uint32]int{} // command of each gang
	n := 0
	for i, cmd := range placements(plan) {
		for _, p := range cmd.GetPlaceExecutors().GetPlacements() {
			if got, want := p.GetGang(), plan[n].Gang; got != want {
				t.Fatalf("placement %d is of gang %d, want %d", n, got, want)
			}
			if at, seen := in[p.GetGang()]; p.GetGang() != 0 && seen && at != i {
				t.Fatalf("gang %d is in commands %d and %d", p.GetGang(), at, i)
			}
			in[p.GetGang()] = i
			n++
		}
	}
	if n != len(plan) {
		t.Errorf("got %d placements, want %d", n, len(plan))
	}
}
