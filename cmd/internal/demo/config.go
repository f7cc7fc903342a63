package demo

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/hearthd/hearth/model"
)

// Cluster sizes. The word count needs a quorum and one worker to survive the kills.
const (
	DefaultMasters     = 3
	DefaultWorkers     = 3
	DefaultWorkerCores = 4

	maxMasters    = 9
	maxWorkers    = 64
	minJobMasters = 3
	minJobWorkers = 2
)

// DefaultWorkerMemory is the memory each worker offers. It is only used for scheduling and is not
// allocated.
const DefaultWorkerMemory = "4g"

// ErrUsage matches errors caused by invalid arguments.
var ErrUsage = errors.New("usage error")

type usageError struct{ error }

func (e usageError) Is(target error) bool { return target == ErrUsage }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// Config configures Run.
type Config struct {
	// Exe is the path of the hearth binary.
	Exe string
	// Env is the caller's environment; its HEARTH_ variables are not passed on.
	Env []string
	// Dir holds data and logs. If it is empty, Run uses a temporary directory and removes it unless
	// the demo fails or Keep is set.
	Dir string
	// Input is the directory to count. It defaults to the .go files of the Go distribution.
	Input string

	Masters      int
	Workers      int
	WorkerCores  int
	WorkerMemory string // such as "4g"
	// SparkHomes are the workers' Spark installations.
	SparkHomes []string

	// Secure enables mutual TLS, gossip encryption and access tokens.
	Secure bool
	// Keep leaves the cluster running.
	Keep bool
	// NoJob only starts the cluster. It requires Keep.
	NoJob bool
	// Out receives the timeline.
	Out io.Writer
}

// Validate reports all invalid fields in one error that matches ErrUsage.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.NoJob && !c.Keep {
		bad("--no-job requires --keep")
	}
	if c.NoJob && c.Input != "" {
		bad("--no-job and --input are mutually exclusive")
	}
	leastMasters, leastWorkers, why := 1, 1, ""
	if !c.NoJob {
		leastMasters, leastWorkers, why = minJobMasters, minJobWorkers, " (the demo kills one)"
	}
	if c.Masters < leastMasters || c.Masters > maxMasters {
		bad("--master-count %d: must be from %d to %d%s", c.Masters, leastMasters, maxMasters, why)
	}
	if c.Workers < leastWorkers || c.Workers > maxWorkers {
		bad("--worker-count %d: must be from %d to %d%s", c.Workers, leastWorkers, maxWorkers, why)
	}
	if c.WorkerCores < 1 {
		bad("--worker-cores %d: must be at least 1", c.WorkerCores)
	}
	memory, err := model.ParseMemory(c.WorkerMemory)
	switch {
	case err != nil:
		bad("--worker-memory %q: %w", c.WorkerMemory, err)
	case !c.NoJob && memory < executorMemoryMiB:
		bad("--worker-memory %s: must be at least %d MiB to fit an executor", c.WorkerMemory, executorMemoryMiB)
	}
	if len(errs) > 0 {
		return usageError{errors.Join(errs...)}
	}
	return nil
}

func (c Config) nodeDir(name string) string { return filepath.Join(c.Dir, name) }
