package recurring

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/teststate"
)

// sampledStreams is the rig's Deps.Streams.
func (r *deliveryRig) sampledStreams() map[model.JobID][]model.Stream {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.streams
}

func TestStreams_OnlyTheTransitionsEnterTheLog(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", accept)
		spec := teststate.DriverSpec()
		spec.Name, spec.Notify = "shop", "chat"
		r.mu.Lock()
		for level := r.state.View().FeatureLevel() + 1; level <= fsm.FeatureLevel4; level++ {
			r.state.Commit(&replogv1.Command{Kind: &replogv1.Command_RaiseFeatureLevel{RaiseFeatureLevel: &replogv1.RaiseFeatureLevel{Level: level}}})
		}
		driver := r.state.Place(r.state.Submit(spec)).Job
		r.mu.Unlock()
		sample := func(state model.StreamState) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.streams = map[model.JobID][]model.Stream{driver: {{Name: "clicks", State: state}, {Name: "quiet", State: model.StreamIdle}, {State: model.StreamFailed}}}
		}
		wantSilence := func(state model.StreamState) {
			t.Helper()
			sample(state)
			tick := r.ClusterTick() // each command advances it
			if r.wantAfter(10 * time.Minute); r.ClusterTick() != tick {
				t.Errorf("the leader has committed something for a query that is %s", state)
			}
		}
		wantSilence(model.StreamActive)
		sample(model.StreamStalled)
		r.wantAfter(time.Minute, "shop stalled")
		wantSilence(model.StreamStalled)
		wantSilence(model.StreamStarting)
		sample(model.StreamActive)
		r.wantAfter(time.Minute, "shop recovered")
		wantSilence(model.StreamIdle)
	})
}
