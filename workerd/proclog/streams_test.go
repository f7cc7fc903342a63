//go:build linux

package proclog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

func TestReadStreams_StallNeedsTenBatchesAndTenMinutes(t *testing.T) {
	now := time.UnixMilli(1e12)
	entry := func(state string, usual, busy time.Duration) string {
		since := now.Add(-busy).UnixMilli()
		if busy == 0 {
			since = 0
		}
		return fmt.Sprintf(`{"name":"q","state":%q,"progress_wall":1,"usual_ms":%d,"busy_since_wall":%d}`, state, usual.Milliseconds(), since)
	}
	stalled, idle := entry("active", time.Second, 10*time.Minute), entry("idle", time.Second, 0)
	for name, tc := range map[string]struct {
		entries string
		want    model.StreamState // of the first; empty if there is none
	}{
		"short batches":       {stalled, model.StreamStalled},
		"under ten minutes":   {entry("active", time.Second, 10*time.Minute-time.Second), model.StreamActive},
		"under ten batches":   {entry("active", 5*time.Minute, 49*time.Minute), model.StreamActive},
		"long batches":        {entry("active", 5*time.Minute, 50*time.Minute), model.StreamStalled},
		"first batch":         {entry("starting", 0, 10*time.Minute), model.StreamStalled},
		"idle for decades":    {idle, model.StreamIdle},
		"clock was set back":  {entry("active", time.Second, -time.Hour), model.StreamActive},
		"last of many":        {strings.Repeat(idle+",", 100) + stalled, model.StreamStalled},
		"not what Java wrote": {`"text"`, ""},
	} {
		w := testWorkDir(t)
		logFiles(t, w, map[string]string{streamsFile: "[" + tc.entries + "]"})
		streams, got := ReadStreams(w, ref(0), now, MinStall), model.StreamState("")
		if len(streams) > 0 {
			got = streams[0].State
		}
		if got != tc.want || len(streams) > model.MaxDriverStreams {
			t.Errorf("%s: got %d streams, the first %q, want %q", name, len(streams), got, tc.want)
		}
	}
}
