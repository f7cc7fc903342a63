//go:build linux

package localoutput

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/test/support/testhost"
)

// The scripts run in the owner's /tmp. $host is a directory that the sandbox does not replace.
func TestStrandedOutput_OnlyWhatDriverCannotSee(t *testing.T) {
	const helpers = `task=_temporary/0/task_1_m_0
		part() { mkdir -p $1; touch $1/part-0 $1/.part-0.crc; }
		saved() { echo "INFO FileOutputCommitter: Saved output of task 'attempt_1' to file:$1/$task" >>$log; }
		`
	for name, c := range map[string]struct {
		localDriver          bool
		before, during, want string
	}{
		"table":                   {during: "part out/$task/day=1", want: "/tmp/out"},
		"in /var/tmp":             {during: "part ../var-tmp/out/$task", want: "/var/tmp/out"},
		"RDD checkpoint":          {during: "part saved/rdd-1", want: "/tmp/saved/rdd-1"},
		"stream's state":          {during: "mkdir state; touch state/.1.delta.crc", want: "/tmp/state"},
		"over an earlier success": {during: "part out/$task; touch out/_SUCCESS", want: "/tmp/out"},
		"home":                    {during: "part $host/$task; saved $host", want: "HOST"},
		"in /dev/shm":             {localDriver: true, during: "saved /dev/shm/out", want: "/dev/shm/out"},
		"driver on this host":     {localDriver: true, during: "part out/$task; part $host/$task; saved $host"},
		"committed by the driver": {during: "saved $host"},
		"another job's table":     {during: "part out/day=1; touch out/_SUCCESS"},
		"an earlier job's":        {before: "part out/$task"},
		"other files":             {during: "touch cache part-0"},
		"where ann cannot look":   {during: "part $host/$task; chmod 700 $host; saved $host"},
		"behind a link":           {during: "part $host/$task; ln -s $host out"},
	} {
		t.Run(name, func(t *testing.T) {
			m := testhost.New(t)
			l := m.SandboxLauncher()
			o, req := m.PrepareSandbox(l, "ann", 1)
			finder := NewFinder(l.Dir)
			host := m.Dir + "/out"
			prelude := fmt.Sprintf("cd %s; log=%s host=%s; %s", req.RunAs.Mounts.Tmp, req.Stderr, host, helpers)
			const giveToAnn = "\nfind .. -mindepth 2 -type d -exec chown 5001 {} +"
			m.Sh(nil, prelude+c.before+giveToAnn)
			m.Sh(nil, `: >tick; until : >tock; find tock -newer tick | grep -q .; do :; done`) // file times are coarse
			if !c.localDriver {
				if err := finder.RecordRemoteDriver(o.Ref.Job, m.Account(l.Accounts, "ann")); err != nil {
					t.Fatal(err)
				}
			}
			m.Sh(nil, prelude+c.during+giveToAnn)
			want := ""
			if c.want != "" {
				want = diagnose.Stranded(strings.Replace(c.want, "HOST", host, 1)).String()
			}
			if got := finder.StrandedOutput(t.Context(), o.Ref); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
