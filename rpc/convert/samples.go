//go:build !goverter

package convert

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/wire"
)

// EncodeSamplesPage returns a page that is only good for sending: its samples are already encoded, and it holds them
// as unknown fields. This lets all workers share one set of messages. With WorkerStatsToProto, a poll of 100,000
// processes would allocate 300,000.
func EncodeSamplesPage(page wire.SamplesPage) (*pb.SamplesPage, error) {
	const entryBytes = 80 // of a typical worker or process
	entries := len(page.Samples)
	for i := range page.Samples {
		entries += len(page.Samples[i].Stats.Processes)
	}
	data := make([]byte, 0, entries*entryBytes)
	var processes []*pb.ProcessStats
	for _, x := range page.Samples {
		for i, p := range x.Stats.Processes {
			if i == len(processes) {
				processes = append(processes, &pb.ProcessStats{Ref: &pb.ExecutorRef{}, Used: &pb.Used{}})
			}
			setProcessStats(processes[i], p)
		}
		host := x.Stats
		host.Processes = nil
		sample := &pb.WorkerSample{Worker: string(x.Worker), AgeMs: x.AgeMs, Stats: WorkerStatsToProto(host)}
		sample.Stats.Processes = processes[:len(x.Stats.Processes)]
		// Concatenated pages decode as one.
		var err error
		data, err = proto.MarshalOptions{}.MarshalAppend(data, &pb.SamplesPage{Samples: []*pb.WorkerSample{sample}})
		if err != nil {
			return nil, fmt.Errorf("encode the sample of %s: %w", x.Worker, err)
		}
	}
	out := &pb.SamplesPage{Next: page.Next}
	out.ProtoReflect().SetUnknown(data)
	return out, nil
}

func setProcessStats(out *pb.ProcessStats, p wire.ProcessStats) {
	out.Ref.Job, out.Ref.Executor = string(p.Ref.Job), encodeExecutorID(p.Ref.Executor)
	out.Used.MilliCores, out.Used.MemoryMib, out.Used.DiskMib = p.Used.MilliCores, p.Used.MemoryMiB, p.Used.DiskMiB
	out.CpuMs, out.UsedMemoryMibMs = p.CPUMs, p.UsedMemoryMiBMs
}
