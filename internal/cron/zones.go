package cron

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/timezone"
)

// loadedZone is a zone, and the host's file from which it came. That is empty for Hearth's embedded rules.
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
	//nolint:forbidigo // package time follows this variable, which is no setting of Hearth's
	file, _ := os.ReadFile(filepath.Join(cmp.Or(os.Getenv("ZONEINFO"), timezone.HostDir), name)) // it is optional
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
