package stats

import (
	"runtime"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

func heapMiB() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

// BenchmarkInterval_Leader measures the leader's work in one interval, with 5,000 workers, 1,000 jobs of 100
// processes and two standbys. It includes protobuf, but not gRPC. The jobs' series are full.
func BenchmarkInterval_Leader(b *testing.B) {
	workers := workerIDs(5000)
	w := newWorld(b, "c", workers...)
	for job := range 1000 {
		w.app("ann", "", workers[job%50*100:][:100]...)
	}
	messages := make([][]byte, len(workers))
	for i, id := range workers {
		messages[i], _ = proto.Marshal(convert.WorkerStatsToProto(w.sample(id, used(700, 1400, 9000))))
	}
	before := heapMiB()
	s := w.store("m1", "")
	interval := s.nextInterval(w.fsm.View())
	b.ReportAllocs()
	for b.Loop() {
		for i, id := range workers {
			var in pb.WorkerStats
			if err := proto.Unmarshal(messages[i], &in); err != nil {
				b.Fatal(err)
			}
			// Report would ignore samples that follow each other so closely.
			stats := validated(w.fsm.View(), id, convert.WorkerStatsFromProto(&in), s.sampleOf(id))
			s.keep(id, &sample{stats, time.Now()})
		}
		for range interval / wire.StatsInterval {
			s.update(b.Context())
		}
		for range interval / allocationInterval {
			s.recordCluster(allocationAt(w.fsm.View()))
		}
		for range 2 {
			servePoll(b, s)
		}
	}
	b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/interval.Seconds(), "%core")
	samples := heapMiB()
	for _, j := range s.jobs {
		j.reallocate(activePoints / len(s.jobs))
	}
	b.ReportMetric(samples-before, "MiB-samples")
	b.ReportMetric(heapMiB()-samples, "MiB-series")
	b.ReportMetric(float64(s.Sums().cluster.used[cpu])/700, "processes")
	runtime.KeepAlive(messages)
}

func servePoll(b *testing.B, s *Store) {
	for after := ""; ; {
		page, _ := s.Samples(b.Context(), after)
		out, err := convert.EncodeSamplesPage(page)
		if err != nil {
			b.Fatal(err)
		}
		if _, err := proto.Marshal(out); err != nil {
			b.Fatal(err)
		}
		if page.Next == "" {
			return
		}
		after = page.Next
	}
}

// BenchmarkSave_FullHistory saves the largest series that 50,000 ended jobs can have.
func BenchmarkSave_FullHistory(b *testing.B) {
	w := newWorld(b, "c")
	before := heapMiB()
	s := w.store("m1", b.TempDir())
	for n, id := range workerIDs(50_000) {
		points := oldPoints
		if n < detailedJobs {
			points = maxPoints
		} else if n < coarseJobs {
			points = coarsePoints
		}
		j := &jobSeries{StepMs: finestStepMs}
		for i := range int64(points) {
			j.add(i*finestStepMs, record(1234), points)
		}
		s.jobs[model.JobID(id)] = j
	}
	held := heapMiB() - before
	b.ReportAllocs()
	for b.Loop() {
		if err := s.save(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(held, "MiB-series")
}
