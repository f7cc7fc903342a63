//go:build linux

package testcluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// Measures from the kill to the first response at a client of the standbys. Virtual time counts
// network latency but not disk or CPU time.
func TestSimFailover_Latency(t *testing.T) {
	for _, masters := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d masters", masters), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(masters)
				c.Settled(20 * time.Second)
				for i := range testtier.Size(2, 4) {
					leader := c.Settled(20 * time.Second)
					time.Sleep(2*time.Second + time.Duration(c.Rand.Int63n(int64(time.Second))))
					term, _ := leader.LeaderState()
					cl := c.Client(c.Masters(leader)...)
					if _, err := c.TrySubmit(cl, testcluster.Sleepers(fmt.Sprintf("before %d", i), 1), time.Minute); err != nil {
						t.Fatal(err)
					}
					c.KillMaster(leader)
					began := time.Now()
					if _, err := c.TrySubmit(cl, testcluster.Sleepers(fmt.Sprintf("after %d", i), 1), time.Minute); err != nil {
						t.Fatal(err)
					}
					took := time.Since(began)
					now, _ := c.AwaitLeader(time.Second).LeaderState()
					t.Logf("killed %s: response after %s, term %d (was %d)", leader.Host, took, now, term)
					if took > 60*time.Millisecond || now != term+1 {
						t.Errorf("response after %s in term %d, want at most 60ms in term %d", took, now, term+1)
					}
					c.RestartMaster(leader)
				}
			})
		})
	}
}

func TestSimFailover_NoneWhenOneStandbyIsFirewalled(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(1)
		leader := c.Settled(20 * time.Second)
		c.AwaitWorkers(1, 10*time.Second)
		term, _ := leader.LeaderState()
		standby := c.Masters(leader)[c.Rand.Intn(2)]
		for i := range 20 {
			c.Net.Refuse(leader.Host, standby.Host)
			time.Sleep(time.Second)
			if i%2 == 0 {
				c.Net.HealLink(leader.Host, standby.Host)
				time.Sleep(time.Second)
			}
			c.Submit(testcluster.Sleepers(fmt.Sprintf("meanwhile %d", i), 1))
		}
		c.Net.Heal()
		time.Sleep(5 * time.Second)
		for _, m := range c.Masters() {
			if got, leads := m.LeaderState(); got != term || leads != (m == leader) {
				t.Errorf("%s: term %d, leads %v; want term %d and %s leading, as before", m.Host, got, leads, term, leader.Host)
			}
		}
	})
}

func TestSimStandby_ReadSeesPrecedingWrite(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		standby := c.Masters(c.Settled(20 * time.Second))[0]
		reader := c.Client(standby)
		for want := 1; want <= 10; want++ {
			c.Submit(testcluster.Sleepers(fmt.Sprint("app-", want), 1))
			time.Sleep(10 * time.Millisecond) // the start of the next CLI process
			reply, err := reader.Jobs(t.Context(), api.JobsRequest{})
			if err != nil || len(reply.Jobs) != want {
				t.Fatalf("got %d applications, %v; want %d", len(reply.Jobs), err, want)
			}
		}
	})
}
