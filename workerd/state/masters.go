//go:build linux

package state

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/statefile"
)

// MastersFile is the name of the MasterList's file in the data directory.
const MastersFile = "masters.json"

const (
	mastersVersion  = 1
	maxKnownMasters = 64
)

// MasterList caches the master gRPC addresses last sent by the leader, so that a restarted worker
// finds the cluster even if its configuration is out of date. Safe for concurrent use.
type MasterList struct {
	path  string
	mu    sync.Mutex
	addrs []string
}

type mastersState struct {
	Version int      `json:"version"`
	Masters []string `json:"masters"`
}

// OpenMasters loads the cached addresses, falling back to given if the file is missing or corrupt.
func OpenMasters(path string, given []string, log hclog.Logger) (*MasterList, error) {
	m := &MasterList{path: path}
	var state mastersState
	err := statefile.Read(path, &state)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, statefile.ErrCorrupt):
		log.Warn("discarding the cached master addresses; using the configured ones", "err", err)
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("discard corrupt master addresses: %w", err)
		}
	case err != nil:
		return nil, fmt.Errorf("cached master addresses: %w", err)
	case state.Version != mastersVersion:
		return nil, fmt.Errorf("cached master addresses: %s has version %d, this build reads %d",
			path, state.Version, mastersVersion)
	}
	m.addrs = state.Masters
	if len(m.addrs) == 0 {
		m.addrs = given
	}
	return m, nil
}

// Update replaces the list and writes it to disk if it has changed.
func (m *MasterList) Update(addrs []string) error {
	addrs = slices.Clone(addrs[:min(len(addrs), maxKnownMasters)])
	slices.Sort(addrs)
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(addrs) == 0 || slices.Equal(addrs, m.addrs) {
		return nil
	}
	m.addrs = addrs
	return statefile.Write(m.path, mastersState{Version: mastersVersion, Masters: addrs})
}

// List returns a copy of the addresses.
func (m *MasterList) List() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.addrs)
}
