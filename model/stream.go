package model

import (
	"fmt"
	"slices"
	"time"
)

// MaxDriverStreams bounds the streaming queries that a worker reports for one driver.
const MaxDriverStreams = 20

// maxStreamNameBytes bounds Stream.Name.
const maxStreamNameBytes = 64

// StreamState says what a streaming query is doing.
type StreamState string

// States of a streaming query.
const (
	StreamStalled  StreamState = "stalled"  // its batch has taken far longer than usual
	StreamFailed   StreamState = "failed"   // it has ended with an error, and has not been started again
	StreamStarting StreamState = "starting" // it has not finished its first trigger
	StreamActive   StreamState = "active"
	StreamIdle     StreamState = "idle" // it has no input
)

// StreamStates returns all states, the most alarming first.
func StreamStates() []StreamState {
	return []StreamState{StreamStalled, StreamFailed, StreamStarting, StreamActive, StreamIdle}
}

// Stream is a sample of one streaming query in a cluster-mode driver. It never enters the Raft log. Every viewer may
// see it, like the name of its job and what that job uses.
type Stream struct {
	Name  string      `json:"name"` // the start of the query's ID if it has no name
	State StreamState `json:"state"`
	// Batch is the number of the last batch that has ended, and ProgressAt is when it ended. ProgressAt is empty if
	// none has.
	Batch      int64  `json:"batch"`
	ProgressAt string `json:"progress_at"`
	// InputRate is in rows per second.
	InputRate float64 `json:"input_rate"`
	// Backlog is the unread input, in BacklogUnit, which is "offsets" or "files". That is empty if no source tells.
	Backlog     int64  `json:"backlog"`
	BacklogUnit string `json:"backlog_unit"`
	// BusyMs is how long the current batch has run, or 0 between batches. UsualMs is the median of the latest batches.
	BusyMs  int64 `json:"busy_ms"`
	UsualMs int64 `json:"usual_ms"`
}

// Sanitized returns s with plausible values, because the job controls them.
func (s Stream) Sanitized() Stream {
	const largest = 1e12 // as ms, it fits a time.Duration
	s.Name = TrimText(TrimReason(s.Name), maxStreamNameBytes)
	if !slices.Contains(StreamStates(), s.State) {
		s.State = StreamStarting
	}
	if at, err := time.Parse(time.RFC3339, s.ProgressAt); err == nil {
		s.ProgressAt = RFC3339(at.UnixMilli())
	} else {
		s.ProgressAt = ""
	}
	if s.BacklogUnit != "offsets" && s.BacklogUnit != "files" {
		s.Backlog, s.BacklogUnit = 0, ""
	}
	if plausible := 0 <= s.InputRate && s.InputRate <= largest; !plausible { // also NaN, which JSON lacks
		s.InputRate = 0
	}
	for _, n := range []*int64{&s.Batch, &s.Backlog, &s.BusyMs, &s.UsualMs} {
		*n = min(max(*n, 0), largest)
	}
	return s
}

// StalledStream returns the first of streams that has stalled.
func StalledStream(streams []Stream) (Stream, bool) {
	if i := slices.IndexFunc(streams, func(s Stream) bool { return s.State == StreamStalled }); i >= 0 {
		return streams[i], true
	}
	return Stream{}, false
}

// DescribeStall says for how long a stalled query has made no progress.
func (s Stream) DescribeStall() string {
	busy := FormatMs(s.BusyMs / 1000 * 1000)
	if s.ProgressAt == "" {
		return fmt.Sprintf("the first batch of the streaming query %s has finished no task for %s", s.Name, busy)
	}
	return fmt.Sprintf("the streaming query %s has not finished a batch for %s; a batch usually takes %s",
		s.Name, busy, FormatMs(s.UsualMs))
}
