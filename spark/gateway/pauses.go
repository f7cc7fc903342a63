package gateway

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/message"
)

// This file is the relay's part for a driver that can pause executors. Such a driver gets no decommission notices.
// It gets a list of instructions instead, which Pauses.java carries out.

const (
	// instructionsRepeat is the interval at which unchanged instructions are sent again, even if there are none. A
	// former primary's last message may have overtaken this master's.
	instructionsRepeat = 5 * time.Second
	// listDelay is how long a new primary sends no instructions. The session's list of executors arrives as single
	// events, and instructions from a part of it would end the pauses of the rest.
	listDelay = time.Second
)

// action is what a driver should do with an executor.
type action string

const (
	actionRun          action = "run"          // give it tasks
	actionPause        action = "pause"        // give it no tasks for now
	actionDrain        action = "drain"        // give it no tasks ever again, and decommission it once it is idle
	actionDecommission action = "decommission" // decommission it now, although its running tasks may then fail
)

// instructed is what a driver was last told.
type instructed struct {
	text       string
	at         time.Time
	quietUntil time.Time
}

// start prepares the relay for a new session, in which another master may have instructed the driver.
func (r *relay) start() { r.instructed = instructed{quietUntil: time.Now().Add(listDelay)} }

// instruct sends the instructions if they have changed or are due to be repeated.
func (r *relay) instruct() {
	if wait := time.Until(r.instructed.quietUntil); wait > 0 {
		r.due = time.After(wait)
		return
	}
	text := r.instructions()
	if text != r.instructed.text || time.Since(r.instructed.at) >= instructionsRepeat {
		r.instructed = instructed{text: text, at: time.Now()}
		r.c.write(frame.Frame{Type: frame.OneWay, Body: r.c.envelope(jvm.PausesEndpoint, message.String(text))})
	}
	wait := instructionsRepeat - time.Since(r.instructed.at)
	if len(r.notices) > 0 {
		wait = min(wait, decommissionPoll)
	}
	r.due = time.After(wait)
}

// instructions returns a line for each executor that is paused or leaving, such as "3 drain false worker is draining".
// The third field says whether the leader takes the executor for idle, so that the driver can correct it.
func (r *relay) instructions() string {
	var text strings.Builder
	peerReady := r.peerReady()
	for _, id := range slices.Sorted(maps.Keys(r.executors)) {
		e := r.executors[id]
		n, leaving := r.notices[id]
		if leaving || e.paused {
			reason := strings.ReplaceAll(n.reason, "\n", " ")
			fmt.Fprintf(&text, "%d %s %t %s\n", id, r.actionFor(id, peerReady), e.idle, reason)
		}
	}
	return text.String()
}

// actionFor treats a drained executor and a victim with a handover alike: both work on until there is a peer.
func (r *relay) actionFor(id model.ExecutorID, peerReady bool) action {
	e := r.executors[id]
	n, leaving := r.notices[id]
	awaitsPeer := !peerReady && time.Since(n.since) < maxDecommissionWait
	switch {
	case leaving && e.overdue:
		return actionDecommission
	case leaving && !awaitsPeer:
		return actionDrain
	case e.paused && !n.preempted:
		return actionPause
	}
	return actionRun
}
