package attention

import (
	"slices"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestHealth_SaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	masters := func(c *api.ClusterView, up, down int) {
		c.Masters = slices.Concat(slices.Repeat(c.Masters, up), slices.Repeat([]api.MasterView{{Voter: true}}, down))
	}
	for name, tc := range map[string]struct {
		change func(*api.ClusterView)
		level  Level
		text   string
	}{
		"one master":    {func(*api.ClusterView) {}, Healthy, "The cluster is healthy."},
		"three masters": {func(c *api.ClusterView) { masters(c, 3, 0) }, Healthy, "The cluster is healthy."},
		"stopped on purpose": {func(c *api.ClusterView) {
			c.Workers[0].State, c.Workers[0].Drain = model.WorkerDead, &api.DrainView{}
		}, Healthy, "The cluster is healthy."},
		"two masters": {func(c *api.ClusterView) { masters(c, 2, 0) }, Degraded, "The cluster is degraded: the next master failure costs the quorum."},
		"one of three down": {
			func(c *api.ClusterView) { masters(c, 2, 1) },
			Degraded, "The cluster is degraded: 1 of 3 masters is down; the next master failure costs the quorum.",
		},
		"one of five down": {func(c *api.ClusterView) { masters(c, 4, 1) }, Degraded, "The cluster is degraded: 1 of 5 masters is down."},
		"lagging":          {func(c *api.ClusterView) { c.Masters[0].Healthy = false }, Degraded, "The cluster is degraded: 1 master lags behind the leader."},
		"no leader": {func(c *api.ClusterView) {
			masters(c, 1, 2)
			c.Staleness.Leader = ""
		}, Unavailable, "The cluster cannot start jobs: there is no leader; 2 of 3 masters are down."},
		"no workers": {func(c *api.ClusterView) { c.Workers = nil }, Unavailable, "The cluster cannot start jobs: there are no workers."},
		"none in service": {func(c *api.ClusterView) {
			c.Workers[0].State, c.Workers[1].State = model.WorkerDrained, model.WorkerDead
		}, Unavailable, "The cluster cannot start jobs: no worker is in service; 1 worker is dead."},
		"alarms": {func(c *api.ClusterView) {
			c.Alarms = slices.Repeat([]api.AlarmView{{Kind: api.AlarmWorkerUnhealthy}, {Kind: api.AlarmDiskFull}}, 2)
		}, Degraded, "The cluster is degraded: 2 workers are unhealthy; a master's disk is full."},
		"too many to count": {func(c *api.ClusterView) {
			c.Alarms = []api.AlarmView{{Kind: api.AlarmWorkerUnhealthy, Subject: "w"}, {Kind: api.AlarmWorkerUnhealthy, Subject: api.SubjectWorkers}}
		}, Degraded, "The cluster is degraded: many workers are unhealthy."},
		"unknown alarm": {func(c *api.ClusterView) {
			c.Alarms = []api.AlarmView{{Kind: "NEW"}}
		}, Degraded, "The cluster is degraded: the alarm NEW is raised."},
		"more than fits a line": {func(c *api.ClusterView) {
			masters(c, 4, 1)
			c.Workers = append(c.Workers, slices.Repeat([]api.WorkerView{{State: model.WorkerDead, GRPCAddr: "a"}, {State: model.WorkerUnreachable}}, 500)...)
			c.Alarms = []api.AlarmView{{Kind: api.AlarmWebhook}}
		}, Degraded, "The cluster is degraded: 1 of 5 masters is down; 500 workers are dead; and 2 more problems."},
	} {
		c := newRig().ClusterView
		tc.change(&c)
		if got := Health(c); got.Level != tc.level || got.Text != tc.text {
			t.Errorf("%s: got %s, %q; want %s, %q", name, got.Level, got.Text, tc.level, tc.text)
		}
	}
}
