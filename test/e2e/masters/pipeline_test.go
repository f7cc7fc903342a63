//go:build e2e

package masters

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// stepScript logs its start and its end. It fails while a file with its name and its day exists.
const stepScript = `day=${HEARTH_SCHEDULED_TIME%T*}; echo "start $1 $day" >>"$0/log"; sleep 0.1
test ! -e "$0/$1-$day" && echo "end $1 $day" >>"$0/log"`

// The oracle is the log that the processes write.
func TestPipeline_MissingCompletesEveryDayThroughAFailover(t *testing.T) {
	testtier.Long(t)
	c, dir := e2e.NewCluster(t, e2e.Size{Workers: 1}), t.TempDir()
	before := map[string][]string{"east": nil, "west": nil, "left": {"east"}, "right": {"east"}, "join": {"left", "right", "west"}}
	submit := func(step string, flags ...string) {
		for _, name := range before[step] {
			flags = append(flags, "--after", name)
		}
		args := slices.Concat([]string{"submit", "--name", step, "--memory", "64m", "--chdir", "/"}, flags)
		c.Run(t, append(args, "--", "sh", "-c", stepScript, dir, step)...).WantCode(t, 0)
	}
	// The days are long ago, so that no regular run comes between.
	month := int(time.Now().Month()+5)%12 + 1
	day, at := func(n int) string { return fmt.Sprintf("2020-%02d-%02d", month, n) }, func(hour int) string { return fmt.Sprintf("0 %d * %d *", hour, month) }
	submit("east", "--schedule", at(2), "--time-zone", "Asia/Tokyo")
	submit("west", "--schedule", at(23), "--time-zone", "America/Los_Angeles")
	for _, step := range []string{"left", "right", "join"} {
		submit(step)
	}
	broken := filepath.Join(dir, "right-"+day(2))
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const days = 6
	missing := []string{"schedule", "run", "join", "--from", day(1), "--to", day(days), "--missing"}
	c.Run(t, missing...).WantCode(t, 1).WantStderr(t, "stopped at "+day(2), "right is FAILED")
	if err := os.Remove(broken); err != nil {
		t.Fatal(err)
	}

	log := func() []string { return strings.Split(e2e.ReadText(t, filepath.Join(dir, "log")), "\n") }
	repair := c.Start(t, missing...)
	e2e.Eventually(t, e2e.SettleWithin, "the backfill is at its third day", func() string {
		if !slices.Contains(log(), "start east "+day(3)) {
			return "not yet"
		}
		return ""
	})
	c.Leader(t).Proc.Kill9(t)
	submit("east", "--schedule", at(23), "--time-zone", "Pacific/Pago_Pago")
	if slices.Contains(log(), "end join "+day(days)) {
		t.Error("the backfill has ended before the failover and the move")
	}
	repair.Wait(t).WantCode(t, 0)
	c.Run(t, missing...).WantCode(t, 0).WantStderr(t, "nothing to run")

	lines, counts := log(), map[string]int{}
	for _, line := range lines {
		counts[line]++
	}
	counts["start right "+day(2)]-- // the failure
	for n := 1; n <= days; n++ {
		for step, predecessors := range before {
			start, end := "start "+step+" "+day(n), "end "+step+" "+day(n)
			if counts[start] != 1 || counts[end] != 1 {
				t.Errorf("%s has started %d times for %s and succeeded %d times, want once", step, counts[start], day(n), counts[end])
			}
			for _, name := range predecessors {
				if slices.Index(lines, start) < slices.Index(lines, "end "+name+" "+day(n)) {
					t.Errorf("%s has started for %s before %s had succeeded", step, day(n), name)
				}
			}
		}
	}
}
