package raftnode

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// throttleInterval is the minimum time between identical messages about one peer.
	throttleInterval     = time.Minute
	maxThrottledMessages = 256
)

// throttledLogger rate-limits hashicorp/raft's repetitive messages. Raft logs an unreachable peer
// several times a second; this logs it once a minute, with the number of omitted messages.
type throttledLogger struct {
	hclog.Logger
	memory *messageHistory
}

type messageHistory struct {
	mu   sync.Mutex
	last map[string]*messageCount
}

type messageCount struct {
	at      time.Time
	omitted int
}

func newThrottledLogger(inner hclog.Logger) throttledLogger {
	return throttledLogger{Logger: inner, memory: &messageHistory{last: make(map[string]*messageCount)}}
}

// peerKey reports whether a message is repetitive, and which argument identifies the peer.
func peerKey(message string) (key string, repetitive bool) {
	switch message {
	case "failed to heartbeat to", "failed to appendEntries to", "failed to pipeline appendEntries",
		"failed to send snapshot to", "failed to install snapshot":
		return "peer", true
	case "failed to make requestVote RPC", "failed to make requestPreVote RPC", "failed to make RequestVote RPC":
		return "target", true
	case "failed to contact":
		return "server-id", true
	case "rejecting vote request since node is not in configuration",
		"rejecting pre-vote request since node is not in configuration":
		return "from", true
	case "failed to decode incoming command", "failed to flush response", "no known peers, aborting election",
		"not part of stable configuration, aborting election", "heartbeat timeout reached, starting election",
		"Election timeout reached, restarting election", "pre-vote campaign failed, waiting for election timeout":
		return "", true
	}
	return "", false
}

// Error implements hclog.Logger. An unreachable peer is expected, so it is logged as a warning.
func (l throttledLogger) Error(message string, args ...any) {
	if _, repetitive := peerKey(message); repetitive {
		l.Warn(message, args...)
		return
	}
	l.Logger.Error(message, args...)
}

// Warn implements hclog.Logger.
func (l throttledLogger) Warn(message string, args ...any) { l.pass(l.Logger.Warn, message, args) }

// Info implements hclog.Logger.
func (l throttledLogger) Info(message string, args ...any) { l.pass(l.Logger.Info, message, args) }

// Log implements hclog.Logger.
func (l throttledLogger) Log(level hclog.Level, message string, args ...any) {
	switch level {
	case hclog.Error:
		l.Error(message, args...)
	case hclog.Warn:
		l.Warn(message, args...)
	case hclog.Info:
		l.Info(message, args...)
	case hclog.NoLevel, hclog.Trace, hclog.Debug, hclog.Off:
		l.Logger.Log(level, message, args...)
	}
}

// With implements hclog.Logger.
func (l throttledLogger) With(args ...any) hclog.Logger {
	return throttledLogger{l.Logger.With(args...), l.memory}
}

// Named implements hclog.Logger.
func (l throttledLogger) Named(name string) hclog.Logger {
	return throttledLogger{l.Logger.Named(name), l.memory}
}

// ResetNamed implements hclog.Logger.
func (l throttledLogger) ResetNamed(name string) hclog.Logger {
	return throttledLogger{l.Logger.ResetNamed(name), l.memory}
}

func (l throttledLogger) pass(write func(string, ...any), message string, args []any) {
	key, repetitive := peerKey(message)
	if !repetitive {
		write(message, args...)
		return
	}
	omitted, due := l.memory.record(message+"\x00"+argument(args, key), time.Now())
	switch {
	case !due:
		l.Logger.Debug(message, args...)
	case omitted > 0:
		write(message, append(slices.Clip(args), "omitted", omitted)...)
	default:
		write(message, args...)
	}
}

// argument renders the value of one key.
func argument(args []any, key string) string {
	for i := 0; i+1 < len(args); i += 2 {
		if name, ok := args[i].(string); ok && name == key {
			return fmt.Sprint(args[i+1])
		}
	}
	return ""
}

// record counts a message. It returns how many were omitted and whether to log this one.
func (c *messageHistory) record(key string, now time.Time) (omitted int, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.last[key]
	if known == nil {
		if len(c.last) >= maxThrottledMessages {
			clear(c.last)
		}
		c.last[key] = &messageCount{at: now}
		return 0, true
	}
	if now.Sub(known.at) < throttleInterval {
		known.omitted++
		return 0, false
	}
	omitted = known.omitted
	known.at, known.omitted = now, 0
	return omitted, true
}
