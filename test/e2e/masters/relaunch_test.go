//go:build e2e

package masters

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// A driver that runs as an executor and was submitted through one standby must find the new leader
// when it is relaunched.
func TestDriver_RelaunchGetsAllMasters(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	standby := c.Standbys(t)[0]
	holder := c.Via(t, standby, slices.Concat([]string{"submit", "--service", "--name", "holder"}, c.Access.PassOn(),
		[]string{"--", e2e.Binary, "run", "--name", "work", "--jobs", "1", "sleep 600", ":::", "1"})...).
		WantCode(t, 0).App(t)
	// work finds the application that the driver registered.
	work := func(not model.JobID) (found model.JobID) {
		for _, a := range c.Status(t).Jobs {
			if a.Name == "work" && a.ID != not && a.Running > 0 {
				found = a.ID
			}
		}
		return found
	}
	var first model.JobID
	e2e.Eventually(t, e2e.SettleWithin, "the driver has its executor", func() string {
		if first = work(""); first == "" {
			return "it has none"
		}
		return ""
	})
	driver := e2e.LiveExecutors(c.AwaitRunning(t, holder, 1))[0]

	c.Leader(t).Proc.Kill9(t)
	next := c.Leader(t)
	if err := syscall.Kill(driver.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	killed := time.Now()
	e2e.Promptly(t, 10*time.Second, "the relaunched driver has registered with the new leader", func() string {
		if work(first) == "" {
			return "it has not"
		}
		return ""
	})
	t.Logf("the relaunched driver had its executor %s after the death of the first, under %s", time.Since(killed).Round(time.Millisecond), next.Name)
	again := e2e.LiveExecutors(c.AwaitRunning(t, holder, 1))[0]
	if again.ID == driver.ID {
		t.Fatalf("executor %d was not replaced", again.ID)
	}
	env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", again.PID))
	if err != nil {
		t.Fatal(err)
	}
	var masters []string
	for kv := range strings.SplitSeq(string(env), "\x00") {
		if list, ok := strings.CutPrefix(kv, "HEARTH_MASTERS="); ok {
			masters = strings.Split(list, ",")
		}
	}
	var want []string
	for _, m := range c.Masters {
		want = append(want, m.GRPC)
	}
	slices.Sort(masters)
	slices.Sort(want)
	if !slices.Equal(masters, want) {
		t.Errorf("the relaunched driver knows %v, want %v", masters, want)
	}
}
