package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimReplay_ReadsRealHistory(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkers(2)
		c.AwaitWorkers(2, 10*time.Second)
		spec := testcluster.Sleepers("array", 2)
		spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, 2, []string{"sleep", "10"}
		app, driver := string(c.Submit(spec)), string(s.submitDriver(false, 1, 64, "sleep", "10"))
		c.Kill(s.submit("unplaced", model.Profile{Cores: 99, MemoryMiB: 1}, model.KindBatch, "sleep", "forever"))
		s.want("wait "+app, 0)
		s.want("wait "+driver, 0)

		path := filepath.Join(t.TempDir(), "history.json")
		for _, tt := range []struct {
			limit, flags string
			code         int
			want         string
		}{
			{"0", "--workers 1x1 --workers 1x2", 0, `2 finished in 10s(?s:.*)all +2 +0s(?s:.*)no run time +1 +record 3`},
			{"0", "--workers 1x1 --set policy=fair --set preempt_after=0", 0, `policy=fair\njobs +2 finished in 3[01]s`},
			{"0", "--workers 1x4 -o json", 0, `"jobs": 2`},
			{"0", "--workers 1x4x1m", 0, `too large for the workers +2`},
			{"1", "--workers 1x4", 0, `--limit 0`},
			{"0", "", cmdutil.ExitUsage, `add --workers`},
			{"0", "--load 0.8", cmdutil.ExitUsage, `needs --workers`},
			{"0", "--workers 8", cmdutil.ExitUsage, `COUNTxCORES`},
			{"0", "--workers 1x4 --load 80", cmdutil.ExitUsage, `such as 0.8`},
			{"0", "--workers 1x4 --set speed=1", cmdutil.ExitUsage, `unknown setting "speed"`},
		} {
			if err := os.WriteFile(path, []byte(s.run("job", "list", "--all", "--limit", tt.limit, "-o", "json")), 0o600); err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			streams := s.s
			streams.Out, streams.Err = &out, &out
			code := execute(t.Context(), append([]string{"operator", "simulate", path}, strings.Fields(tt.flags)...), streams)
			if code != tt.code || !regexp.MustCompile(tt.want).Match(out.Bytes()) {
				t.Errorf("%s: got exit code %d, want %d and %q:\n%s", tt.flags, code, tt.code, tt.want, &out)
			}
		}
	})
}
