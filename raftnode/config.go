package raftnode

import (
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
)

// Timing presets. Each sets both the heartbeat timeout and the election timeout.
const (
	PresetFast = "fast" // 50 ms: one rack, idle machines
	PresetLAN  = "lan"  // 1 s, the default: leaves time for several TCP retransmissions
	PresetWAN  = "wan"  // 2 s: masters in different data centers
)

// Limits and defaults.
const (
	DefaultSnapshotThreshold = 8192
	DefaultSnapshotInterval  = time.Minute
	DefaultTrailingLogs      = 10240
	DefaultSnapshotBytes     = 16 << 20
	// DefaultMaxInflight is the number of uncommitted entries. Two keep the disk and the network
	// busy.
	DefaultMaxInflight = 2
	// DefaultMaxBatchBytes bounds the size of the commands in one entry.
	DefaultMaxBatchBytes = 512 << 10
	// MaxQueuedCommands and MaxQueuedBytes bound the proposal queue. Further proposals are
	// rejected.
	MaxQueuedCommands = 16384
	MaxQueuedBytes    = 64 << 20

	// cachedEntries is the capacity of the log cache: at most 64 MiB of full batches.
	cachedEntries = 128
	// stepDownPercent is the leader lease as a percentage of the heartbeat timeout. Safety does not
	// depend on the lease, so it is long enough to tolerate CPU starvation.
	stepDownPercent = 90
	// storeStallLimit is how long one store call may take, unless the host is busy.
	storeStallLimit = 10 * time.Second
	// transferStuckLimit is how long a leadership transfer may block commands before Raft is
	// restarted.
	transferStuckLimit    = 5 * time.Second
	transferCheckInterval = time.Second
	transferStuckChecks   = int(transferStuckLimit / transferCheckInterval)
	// drainLimit is how long Close waits for pending calls before it shuts Raft down.
	drainLimit = 2 * time.Second
)

// Config configures a Node. Optional fields use their defaults when zero.
type Config struct {
	ID      model.MasterID // required; persisted by the caller
	DataDir string         // required; files are stored in its raft subdirectory

	Preset            string        // defaults to PresetLAN
	SnapshotThreshold uint64        // entries since the last snapshot
	SnapshotInterval  time.Duration // how often the threshold is checked
	TrailingLogs      uint64        // entries kept behind a snapshot for slow followers
	SnapshotBytes     int64         // limits both numbers of entries by size; see logBudget
	MaxInflight       int           // uncommitted entries
	MaxBatchBytes     int           // encoded commands per entry
}

func (c Config) withDefaults() Config {
	setDefault(&c.Preset, PresetLAN)
	setDefault(&c.SnapshotThreshold, DefaultSnapshotThreshold)
	setDefault(&c.SnapshotInterval, DefaultSnapshotInterval)
	setDefault(&c.TrailingLogs, DefaultTrailingLogs)
	setDefault(&c.SnapshotBytes, DefaultSnapshotBytes)
	setDefault(&c.MaxInflight, DefaultMaxInflight)
	setDefault(&c.MaxBatchBytes, DefaultMaxBatchBytes)
	return c
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// validate reports all problems together.
func (c Config) validate() error {
	var errs []error
	if c.ID == "" || len(c.ID) > transport.MaxIDBytes {
		errs = append(errs, fmt.Errorf("id %q: want 1 to %d bytes", c.ID, transport.MaxIDBytes))
	}
	if c.DataDir == "" {
		errs = append(errs, errors.New("data directory: must be set"))
	}
	if _, err := timeoutOf(c.Preset); err != nil {
		errs = append(errs, err)
	}
	if c.SnapshotInterval < 5*time.Millisecond {
		errs = append(errs, fmt.Errorf("snapshot interval %s: want at least 5ms", c.SnapshotInterval))
	}
	if c.MaxInflight < 1 || c.MaxBatchBytes < 1 {
		errs = append(errs,
			fmt.Errorf("max inflight %d, max batch bytes %d: want at least 1", c.MaxInflight, c.MaxBatchBytes))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("raft configuration: %w", err)
	}
	return nil
}

// timeoutOf returns a preset's election timeout.
func timeoutOf(preset string) (time.Duration, error) {
	switch preset {
	case PresetFast:
		return 50 * time.Millisecond, nil
	case PresetLAN:
		return time.Second, nil
	case PresetWAN:
		return 2 * time.Second, nil
	}
	return 0, fmt.Errorf("preset %q: want %s, %s or %s", preset, PresetFast, PresetLAN, PresetWAN)
}
