package convert

import (
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/wire"
)

func TestEncodeSamplesPage_MatchesTheGeneratedConverter(t *testing.T) {
	if reflect.TypeFor[wire.ProcessStats]().NumField() != 4 || reflect.TypeFor[model.Used]().NumField() != 3 {
		t.Error("a process has new fields; add them to setProcessStats and to this test")
	}
	page, want := wire.SamplesPage{Next: "next"}, &pb.SamplesPage{Next: "next"}
	for n, processes := range []int64{2, 0, 3, 1} {
		stats := wire.WorkerStats{Host: model.Used{MemoryMiB: 9}, DiskTotalMiB: 8, Fault: "fault"}
		for i := range processes {
			x := 100*int64(n) + 10*i
			stats.Processes = append(stats.Processes, wire.ProcessStats{
				Ref:  model.ExecutorRef{Job: "app", Executor: model.ExecutorID(x)},
				Used: model.Used{MilliCores: x - 1, MemoryMiB: x + 1, DiskMiB: x + 2}, CPUMs: x + 3, UsedMemoryMiBMs: x + 4,
			})
		}
		page.Samples = append(page.Samples, wire.WorkerSample{Worker: "w", AgeMs: processes, Stats: stats})
		want.Samples = append(want.Samples, &pb.WorkerSample{Worker: "w", AgeMs: processes, Stats: WorkerStatsToProto(stats)})
	}
	encoded, err := EncodeSamplesPage(page)
	if err != nil {
		t.Fatal(err)
	}
	data, err := proto.Marshal(encoded)
	if err != nil {
		t.Fatal(err)
	}
	var got pb.SamplesPage
	if err := proto.Unmarshal(data, &got); err != nil || !proto.Equal(&got, want) {
		t.Errorf("got %v and %v, want %v", &got, err, want)
	}
}
