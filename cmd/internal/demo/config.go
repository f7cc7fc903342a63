package demo

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"

	"github.com/hearthd/hearth/model"
)

// Cluster sizes. The word count needs a quorum and one worker to survive the kills.
const (
	DefaultMasters     = 3
	DefaultWorkers     = 3
	DefaultWorkerCores = 4

	maxMasters = 9
	maxWorkers = 64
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

// Config configures Run, Start and RunDev.
type Config struct {
	// Exe is the path of the hearth binary.
	Exe string
	// Env is the caller's environment; its HEARTH_ variables are not passed on.
	Env []string
	// Dir holds data and logs. If it is empty, Run uses a temporary directory and removes it unless
	// the demo fails.
	Dir string
	// Input is the directory to count. It defaults to the .go files of the Go distribution, or else to
	// generated text.
	Input string

	Masters      int
	Workers      int
	WorkerCores  int
	WorkerMemory string // such as "4g"; empty for the worker's default
	// SparkHomes are the workers' Spark installations.
	SparkHomes []string

	timeZone string // of a new cluster of RunDev

	// Secure enables mutual TLS, gossip encryption and access tokens.
	Secure bool
	// FirstPort is the port of WebURL, above which the masters of RunDev listen, or 0 to let the kernel choose.
	FirstPort int
	// WebURL is where the caller of RunDev serves the web UI.
	WebURL string
	// Out receives the timeline.
	Out io.Writer

	dev bool // the cluster is that of RunDev
}

// validate reports all invalid fields in one error that matches ErrUsage.
func (c Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Masters < 1 || c.Masters > maxMasters {
		bad("--master-count %d: must be from 1 to %d", c.Masters, maxMasters)
	}
	if c.Workers < 1 || c.Workers > maxWorkers {
		bad("--worker-count %d: must be from 1 to %d", c.Workers, maxWorkers)
	}
	if highest := math.MaxUint16 - c.Masters*portsPerMaster; c.FirstPort < 0 || c.FirstPort > highest {
		bad("--port %d: must be from 0 to %d", c.FirstPort, highest)
	}
	if c.WorkerCores < 1 {
		bad("--worker-cores %d: must be at least 1", c.WorkerCores)
	}
	if _, err := model.ParseMemory(c.WorkerMemory); err != nil && c.WorkerMemory != "" {
		bad("--worker-memory %q: %w", c.WorkerMemory, err)
	}
	if len(errs) > 0 {
		return usageError{errors.Join(errs...)}
	}
	return nil
}

func (c Config) nodeDir(name string) string { return filepath.Join(c.Dir, name) }
