package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

func TestSimStats_SurviveFailoverAndReplacement(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		w := c.StartFakeWorker("worker-fake")
		app := c.Submit(testcluster.Sleepers("busy", 1))
		ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
		w.Report(testcluster.RunningReport(ref))

		// busy sends samples for a while, and then expects them in the views of every master.
		busy := func(milliCores int64, intervals int) {
			t.Helper()
			used := model.Used{MilliCores: milliCores, MemoryMiB: 50, DiskMiB: 7}
			for range intervals {
				w.Send(wire.WorkerUp{Stats: &wire.WorkerStats{Host: used, Processes: []wire.ProcessStats{{Ref: ref, Used: used}}}})
				time.Sleep(wire.StatsInterval)
			}
			for _, m := range c.Masters() {
				cluster, err := m.Views.Cluster(api.Reader{Role: model.RoleViewer})
				if err != nil {
					t.Fatal(err)
				}
				detail, err := m.Services.Cluster.Job(t.Context(), api.JobRequest{ID: string(app), RecordOnly: true})
				if err != nil {
					t.Fatal(err)
				}
				queues, err := m.Services.Explain.Queues(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for what, got := range map[string]api.UsedView{
					"worker": cluster.Workers[0].Used, "host": cluster.Workers[0].HostUsed,
					"application": cluster.Jobs[0].Used, "executor": detail.Executors[0].Used,
					"queue": queues.Queues[0].Load.Used, "user": queues.Queues[0].Users[0].Load.Used,
				} {
					if diff := cmp.Diff(api.UsedViewOf(used), got); diff != "" {
						t.Errorf("%s on %s (-want +got):\n%s", what, m.ID(), diff)
					}
				}
			}
		}
		busy(3000, 3)
		index := leader.View().Index()
		busy(2000, 3)
		if now := leader.View().Index(); now != index {
			t.Errorf("the log grew from %d to %d while samples arrived", index, now)
		}

		c.KillMaster(leader)
		c.AwaitLeader(10*time.Second, leader)
		w.Connect(testcluster.RunningReport(ref))
		busy(1000, 3)
		c.WipeMaster(leader)
		c.RestartMaster(leader)
		busy(500, 7)

		for _, m := range c.Masters() {
			for what, points := range map[string][]api.Point{
				"job": m.Views.Stats.JobSeries(app), "cluster": m.Views.Stats.ClusterSeries(15 * time.Minute),
			} {
				var peaks []float64
				for _, p := range points {
					if p.Gap() {
						t.Errorf("the %s's series on %s has a gap", what, m.ID())
					}
					if p.Cores.Peak > 0 {
						peaks = append(peaks, p.Cores.Peak)
					}
				}
				if diff := cmp.Diff([]float64{3, 2, 1, 0.5}, slices.Compact(peaks)); diff != "" {
					t.Errorf("peaks of the %s on %s (-want +got):\n%s", what, m.ID(), diff)
				}
			}
		}
		c.Kill(app)
		w.Report(model.ExecutorReport{Ref: ref, State: model.ExecutorKilled, ExitCode: -1})
	})
}
