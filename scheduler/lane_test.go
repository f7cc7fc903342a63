package scheduler

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
)

// appOf registers an application that is named after its user.
func (c *cluster) appOf(user, queue string, cores int, memoryMiB int64) *model.Job {
	a := c.app(user, 0, model.Profile{Cores: cores, MemoryMiB: memoryMiB})
	a.Spec.User, a.Spec.Queue = user, queue
	return a
}

func driversOf(drivers []*model.Job, users ...string) []*model.Job {
	for i, d := range drivers {
		d.Spec.User = users[min(i, len(users)-1)]
	}
	return drivers
}

func TestPass_SharesAndLimits(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		policy model.SchedulingPolicy
		build  func(c *cluster) // on one worker with 9 cores and 18 MiB
		want   string           // drivers, then executors by application
	}{
		{"the example of the DRF paper", model.PolicyFair, func(c *cluster) {
			c.appOf("ann", "", 1, 4)
			c.appOf("ben", "", 3, 1)
		}, "; map[ann:[1 1 1] ben:[3 3]]"},
		{"queues before users", model.PolicyFair, func(c *cluster) {
			c.settings.Queues = []model.Queue{{Name: "a", Weight: 1}, {Name: "b", Weight: 2}}
			c.appOf("ann", "a", 1, 1)
			c.appOf("ben", "a", 1, 1)
			c.appOf("cat", "b", 1, 1)
		}, "; map[ann:[1 1] ben:[1] cat:[1 1 1 1 1 1]]"},
		{"unset cores are divided", model.PolicyFair, func(c *cluster) {
			c.appOf("ann", "", 0, 1)
			c.appOf("ben", "", 0, 1)
		}, "; map[ann:[5] ben:[4]]"},
		{"unset cores are not divided with what does not fit", model.PolicyFair, func(c *cluster) {
			c.appOf("ann", "", 10, 1)
			c.appOf("ben", "", 0, 1)
		}, "; map[ben:[9]]"},
		{"drivers take turns with executors", model.PolicyFair, func(c *cluster) {
			c.waiting = driversOf(equalDrivers(9, 2, 1), "ann")
			c.appOf("ben", "", 2, 1)
		}, "d1 w1, d2 w1; map[ben:[2 2]]"},
		{"drivers take turns with drivers", model.PolicyFair, func(c *cluster) {
			c.waiting = driversOf(equalDrivers(4, 3, 1), "ann", "ann", "ann", "ben")
		}, "d1 w1, d4 w1, d2 w1; map[]"},
		{"drivers do not change the FIFO order of queues", model.PolicyFIFO, func(c *cluster) {
			c.settings.Queues = []model.Queue{{Name: "z", Weight: 1}}
			c.waiting = equalDrivers(1, 6, 1)
			c.appOf("ann", "", 1, 1)
			c.appOf("ben", "z", 1, 1)
		}, "d1 w1; map[ann:[1 1] ben:[1]]"},
		{"a driver at its limit blocks nobody", model.PolicyFIFO, func(c *cluster) {
			c.settings.UserCores = 3
			c.waiting = driversOf(equalDrivers(3, 2, 1), "ann", "ann", "ben")
			c.appOf("ann", "", 1, 1)
		}, "d1 w1, d3 w1; map[ann:[1]]"},
		{"Spark drivers leave room under the limit", model.PolicyFIFO, func(c *cluster) {
			c.settings.UserCores = 2
			c.waiting = driversOf(sparkDrivers(1, 1, 1), "ann", "ann", "ben")
		}, "d1 w1, d3 w1; map[]"},
		{"memory limits", model.PolicyFIFO, func(c *cluster) {
			c.settings.Queues = []model.Queue{{Name: model.QueueDefault, Weight: 1, MaxMemoryMiB: 11}}
			c.settings.Users = []model.UserLimits{{Name: "ann", MaxMemoryMiB: 5}}
			c.appOf("ann", "", 1, 2)
			c.appOf("ben", "", 1, 2)
		}, "; map[ann:[1 1] ben:[1 1 1]]"},
		{"a gang over its limit blocks nobody", model.PolicyFIFO, func(c *cluster) {
			c.settings.UserMemoryMiB = 5
			c.appOf("ann", "", 2, 2).Spec.MinExecutors = 3
			c.appOf("ben", "", 9, 1)
		}, "; map[ben:[9]]"},
	} {
		c := newCluster()
		c.settings.Policy = tc.policy
		c.worker("w1", 9, 18, 0)
		tc.build(c)
		out, cores := NewIndex().Pass(c, Changes{}, Options{}), map[model.JobID][]int{}
		for _, p := range executorsIn(out) {
			cores[p.Job] = append(cores[p.Job], p.Cores)
		}
		if got := fmt.Sprintf("%s; %v", showDrivers(driversIn(out)), cores); got != tc.want {
			t.Errorf("%s: placed %q, want %q", tc.name, got, tc.want)
		}
	}
}
