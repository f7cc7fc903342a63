package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/jsonfile"
)

const (
	// stopTimeout is the grace period for workers, and then again for masters.
	stopTimeout = 30 * time.Second
	// orphanTimeout is how long child processes may outlive their daemon.
	orphanTimeout = 10 * time.Second
)

// stateFile lists the demo's processes for Stop.
const stateFile = "demo.json"

// savedState is the content of stateFile.
type savedState struct {
	Version int         `json:"version"`
	Nodes   []savedNode `json:"nodes"`
}

type savedNode struct {
	procID
	Name string `json:"name"`
	ID   string `json:"id"` // empty until the node is ready
}

func (c *cluster) save() error {
	s := savedState{Version: 1}
	for _, n := range slices.Concat(c.masters, c.workers) {
		s.Nodes = append(s.Nodes, savedNode{procID: procID(n.ID), Name: n.Name, ID: n.endpoints.ID})
	}
	return jsonfile.Write(filepath.Join(c.cfg.Dir, stateFile), s)
}

// Stop shuts down the demo running in dir and waits for all its processes to exit. It keeps data
// and logs. The error matches ErrUsage if dir holds no demo.
func Stop(ctx context.Context, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return usagef("--dir: %w", err)
	}
	s, err := loadState(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return usagef("no demo was started in %s", dir)
	}
	if err != nil {
		return err
	}
	return s.stop(ctx, dir)
}

func loadState(dir string) (savedState, error) {
	var s savedState
	err := jsonfile.Read(filepath.Join(dir, stateFile), &s)
	return s, err
}

// running reports whether any daemon is alive.
func (s savedState) running() bool {
	return slices.ContainsFunc(s.Nodes, func(n savedNode) bool { return n.alive() })
}

// stop terminates workers, then masters, and waits for their child processes to exit.
func (s savedState) stop(ctx context.Context, dir string) error {
	var errs []error
	m := marks{Config{Dir: dir}.mark()}
	for _, kind := range []string{"worker-", "master-"} {
		var procs []procID
		for _, n := range s.Nodes {
			if strings.HasPrefix(n.Name, kind) {
				procs = append(procs, n.procID)
			}
			if kind == "worker-" && strings.HasPrefix(n.Name, kind) && n.ID != "" {
				m = append(m, "HEARTH_WORKER_ID="+n.ID)
			}
		}
		errs = append(errs, terminate(ctx, procs))
	}
	ctx, cancel := context.WithTimeout(ctx, orphanTimeout)
	defer cancel()
	return errors.Join(append(errs, m.awaitExit(ctx))...)
}

// terminate sends SIGTERM to procs. Processes that outlast ctx or stopTimeout are killed and
// reported as errors.
func terminate(ctx context.Context, procs []procID) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	var errs []error
	for _, p := range procs {
		errs = append(errs, p.signal(syscall.SIGTERM))
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		left := slices.DeleteFunc(slices.Clone(procs), func(p procID) bool { return !p.alive() })
		if len(left) == 0 {
			return errors.Join(errs...)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			for _, p := range left {
				errs = append(errs, fmt.Errorf("process %d did not exit on SIGTERM", p.PID), p.signal(syscall.SIGKILL))
			}
			return errors.Join(errs...)
		}
	}
}

// stop shuts down the cluster. It also runs after an interrupt, so ctx must be detached from the
// command's context.
func (c *cluster) stop(ctx context.Context) error {
	var s savedState
	for _, n := range slices.Concat(c.masters, c.workers) {
		s.Nodes = append(s.Nodes, savedNode{procID: procID(n.ID), Name: n.Name, ID: n.endpoints.ID})
	}
	err := s.stop(ctx, c.cfg.Dir)
	for _, n := range slices.Concat(c.masters, c.workers) {
		n.Wait()
	}
	return err
}
