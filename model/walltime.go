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

// FormatMs renders a duration in ms as package time does, such as 1m30s.
func FormatMs(milli int64) string {
	return (time.Duration(milli) * time.Millisecond).String()
}
