package cron

import (
	"bytes"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/timezone"
)

// loadedZone is a zone, and the TZif file from which it came.
type loadedZone struct {
	location *time.Location
	file     []byte
}

var zones sync.Map //nolint:gochecknoglobals // a cache from names to loadedZone

// loadZone is timezone.Load, but the schedules of a zone share its rules until an update of tzdata changes them.
func loadZone(name string) (*time.Location, error) {
	name, err := timezone.Parse(name)
	if err != nil {
		return nil, err
	}
	file, _ := timezone.CurrentRules(name) // Load reports an error
	cached, _ := zones.Load(name)
	if zone, ok := cached.(loadedZone); ok && bytes.Equal(zone.file, file) {
		return zone.location, nil
	}
	location, err := timezone.Load(name)
	if err == nil {
		zones.Store(name, loadedZone{location, file})
	}
	return location, err
}
