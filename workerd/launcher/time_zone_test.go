//go:build linux

package launcher

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

func TestLauncher_ScheduledRunHasTheSchedulesZone(t *testing.T) {
	const tokyo, newfoundland = "2027-01-01T02:00:00+09:00", "2027-01-01T23:00:00-03:30"
	noRules := "TZDIR=" + t.TempDir()
	for name, tc := range map[string]struct {
		zone, due string
		env       []string
		want      string
	}{
		"host in UTC":        {"Asia/Tokyo", tokyo, nil, tokyo},
		"job's own zone":     {"Asia/Tokyo", tokyo, []string{"TZ=EST5"}, "2026-12-31T12:00:00-05:00"},
		"no tzdata":          {"Asia/Tokyo", tokyo, []string{noRules}, tokyo},
		"no tzdata, at -3.5": {"America/St_Johns", newfoundland, []string{noRules}, newfoundland},
	} {
		l := &Launcher{Worker: "worker-20261130061500-00000000", Dir: testWorkDir(t), Environ: []string{"TZ=UTC"}}
		spec := wire.LaunchSpec{Kind: model.KindBatch, ProcessSpec: model.ProcessSpec{
			Command: model.Command{Argv: []string{"date"}, Env: tc.env}, ScheduledTime: tc.due, TimeZone: tc.zone,
		}}
		req, err := l.Prepare(&wire.LaunchRequest{Ref: ref(1), Spec: spec, Cores: 1, MemoryMiB: 64}, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		date := exec.CommandContext(t.Context(), "date", "-Iseconds", "-d", tc.due)
		date.Env = req.Env
		if out, err := date.Output(); strings.TrimSpace(string(out)) != tc.want {
			t.Errorf("%s: got %q and the error %v, want %s", name, out, err, tc.want)
		}
	}
}
