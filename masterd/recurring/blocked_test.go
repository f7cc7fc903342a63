package recurring

import (
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/teststate"
)

// problemsOf is the rig's Deps.Problems.
func (r *deliveryRig) problemsOf(*fsm.View) func(*model.NamedJob) []string {
	return func(*model.NamedJob) []string {
		if r.blocked.Load() {
			return []string{"no worker is large enough"}
		}
		return nil
	}
}

func TestBlocked_IsReportedOnceAndBeforeTheDueTime(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", accept)
		schedule := func(name string, dueIn time.Duration) {
			spec := teststate.DriverSpec()
			spec.Name, spec.Notify = name, "chat"
			r.Propose(t.Context(), &replogv1.Command{Kind: &replogv1.Command_SetSchedule{SetSchedule: &replogv1.SetSchedule{
				Submission: codec.SpecToProto(spec), Cron: "@yearly", TimeZone: "UTC",
				Advance: &replogv1.Advance{NextDueWall: time.Now().Add(dueIn).UnixMilli()},
			}}})
		}
		schedule("far", 100*time.Hour)
		schedule("tonight", 20*time.Hour)
		r.blocked.Store(true)
		r.wantAfter(4 * time.Minute) // a reboot
		r.blocked.Store(false)
		r.wantAfter(10 * time.Minute)
		r.blocked.Store(true)
		r.wantAfter(6*time.Minute, "tonight blocked")
		r.blocked.Store(false)
		r.wantAfter(time.Hour)
		r.blocked.Store(true)
		r.wantAfter(20 * time.Minute) // too soon after the first warning
		r.wantAfter(20*time.Minute, "tonight blocked")
		r.wantAfter(3 * time.Hour)

		schedule("soon", 2*time.Minute)
		r.wantAfter(time.Minute, "soon blocked")
	})
}

func TestBlocked_WrongClockIsReportedOnceAndImmediately(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", accept)
		spec, nextYear := teststate.DriverSpec(), time.Now().UTC().AddDate(1, 0, 0)
		spec.Name, spec.Notify = "nightly etl", "chat"
		r.Propose(t.Context(), &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SetSchedule{SetSchedule: &replogv1.SetSchedule{
			Submission: codec.SpecToProto(spec), Cron: "@daily", TimeZone: "UTC",
			Advance: &replogv1.Advance{ChangedWall: nextYear.UnixMilli(), NextDueWall: nextYear.AddDate(0, 0, 1).UnixMilli()},
		}}})
		got := r.wantAfter(time.Second, "nightly etl blocked")[0].Reason
		for _, want := range []string{
			"up to 2001-01-01T00:00:00Z", "nothing runs before 2001-01-02T00:00:00Z", "correct the masters' clocks",
			"`hearth schedule delete 'nightly etl' --user ann`", "with --schedule",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("the reason %q lacks %q", got, want)
			}
		}
		r.wantAfter(3 * time.Hour)
	})
}
