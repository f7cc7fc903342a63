package model

import "time"

const compactLayout = "20060102150405"

// RFC3339 renders a wall clock reading (ms since 1970) in UTC, "" for 0.
func RFC3339(wallMs int64) string {
	if wallMs == 0 {
		return ""
	}
	return time.UnixMilli(wallMs).UTC().Format("2006-01-02T15:04:05.000Z")
}

// FormatTime is like RFC3339 without the milliseconds, for sentences that people read.
func FormatTime(wallMs int64) string {
	if wallMs == 0 {
		return ""
	}
	return time.UnixMilli(wallMs).UTC().Format(time.RFC3339)
}
