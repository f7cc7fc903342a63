package endpoint

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// withQueuedDrivers returns a cluster with policy=fair and no workers.
func withQueuedDrivers(t *testing.T, n int) *fsm.View {
	t.Helper()
	settings := model.DefaultSettings()
	settings.Policy = model.PolicyFair
	spec := model.JobSpec{Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}, Name: "driver", User: "ann"}
	spec.Command.Argv = []string{"true"}
	f, c := fsm.New(), command.InitCluster(model.ClusterIdentity{ID: "test", Epoch: 1, EpochID: 7}, settings)
	for i := range uint64(n + 1) {
		c.Tick, c.Wall, c.Proposer, c.RequestId = 1000, 1_800_000_000_000, "test", fmt.Sprintf("%08x-test", i)
		entry, err := fsm.EncodeBatch([]*replogv1.Command{c})
		if err != nil {
			t.Fatal(err)
		}
		if out, err := f.Apply(i+1, entry); err != nil || out.Results[0].Err() != nil {
			t.Fatal(err, out.Results)
		}
		submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)}
		c = &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: submit}}
	}
	return f.View()
}

func TestSizingSite_TimeIsIndependentOfQueuedDrivers(t *testing.T) {
	testtier.Nightly(t)
	testtier.Real(t)
	fastest := func(v *fsm.View) time.Duration {
		best := time.Hour
		for range 100 {
			began := time.Now()
			SizingSite(v, model.Tenant{Queue: model.QueueDefault, User: "ann"})
			best = min(best, time.Since(began))
		}
		return best
	}
	short, long := fastest(withQueuedDrivers(t, 10)), fastest(withQueuedDrivers(t, 9000))
	t.Logf("%s with 10 queued drivers, %s with 9,000", short, long)
	if long > 10*short {
		t.Error("it visits the queued drivers")
	}
}
