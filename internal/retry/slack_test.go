package retry

import (
	"testing"
	"time"
)

func TestSlack_FollowsRoundTrips(t *testing.T) {
	var s Slack
	for _, step := range []struct{ roundTrip, want time.Duration }{
		{time.Second, 0},
		{2 * time.Second, 8 * time.Second},
		{time.Millisecond, 7200 * time.Millisecond},
		{time.Hour, maxSlack},
	} {
		if s.Observe(step.roundTrip); s.Extra() != step.want {
			t.Errorf("after a round trip of %s: got %s, want %s", step.roundTrip, s.Extra(), step.want)
		}
	}
}
