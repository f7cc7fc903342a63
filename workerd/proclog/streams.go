//go:build linux

package proclog

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// streamsFile is where Streams.java describes the streaming queries, in the driver's directory.
	streamsFile     = ".hearth-streams"
	maxStreamsBytes = 256 << 10

	// A query has stalled once its batch has taken stallFactor times its usual duration, and at least MinStall.
	stallFactor = 10
	// MinStall is the shortest batch that counts as a stall.
	MinStall = 10 * time.Minute
)

// streamEntry is an element of streamsFile. It has times and not ages, so that a driver whose whole JVM hangs in a
// batch stalls too.
type streamEntry struct {
	model.Stream
	ProgressWall  int64 `json:"progress_wall"`
	BusySinceWall int64 `json:"busy_since_wall"` // 0 between batches
}

// ReadStreams returns the streaming queries of a running driver, the most alarming first, or nil if it has none.
// minStall is MinStall, except in tests.
func ReadStreams(w jobfile.Tree, ref model.ExecutorRef, now time.Time, minStall time.Duration) []model.Stream {
	dir, err := workdir.RefPath(ref)
	if err != nil {
		return nil
	}
	var entries []streamEntry
	if json.Unmarshal([]byte(readStart(w, filepath.Join(dir, streamsFile), maxStreamsBytes)), &entries) != nil {
		return nil
	}
	var streams []model.Stream
	for _, e := range entries {
		if e.ProgressWall > 0 {
			e.ProgressAt = model.RFC3339(e.ProgressWall)
		}
		if e.BusySinceWall > 0 {
			e.BusyMs = now.UnixMilli() - e.BusySinceWall
		}
		s := e.Sanitized()
		if s.BusyMs >= max(minStall.Milliseconds(), stallFactor*s.UsualMs) {
			s.State = model.StreamStalled
		}
		streams = append(streams, s)
	}
	states := model.StreamStates()
	slices.SortStableFunc(streams, func(a, b model.Stream) int {
		return cmp.Or(slices.Index(states, a.State)-slices.Index(states, b.State), cmp.Compare(a.Name, b.Name))
	})
	return slices.Clone(streams[:min(len(streams), model.MaxDriverStreams)])
}
