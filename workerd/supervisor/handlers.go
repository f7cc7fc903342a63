//go:build linux

package supervisor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
)

// handle serves any request except hello, start and sample. It does not wait for processes; events report
// those results.
func (s *Server) handle(req *request) *response {
	resp := &response{ID: req.ID}
	var err error
	switch {
	case req.Kill != nil:
		err = s.handleKill(req.Kill)
	case req.Signal != nil:
		err = s.handleSignal(req.Signal)
	case req.List != nil:
		resp.List = s.list(req.List.After)
	case req.Forget != nil:
		err = s.forget(req.Forget.Key)
	case req.Keep != nil:
		err = s.keep(req.Keep)
	case req.Lease != nil:
		err = s.renew(*req.Lease)
	case req.Shutdown != nil:
		err = s.shutdown(req.Shutdown)
	}
	if err != nil {
		return errorResponse(req.ID, err)
	}
	return resp
}

// acceptStart validates a start request and adds its entry.
func (s *Server) acceptStart(req *StartRequest) (*entry, error) {
	if err := checkStart(req, s.cfg.WorkerID); err != nil {
		return nil, err
	}
	return s.addEntry(req)
}

// handleStart starts the process of an entry that acceptStart has added, and returns the response.
func (s *Server) handleStart(e *entry, req *request) *response {
	p, err := s.start(e, req.Start)
	if err != nil {
		return errorResponse(req.ID, err)
	}
	return &response{ID: req.ID, Start: p}
}

// start opens the output files and the cgroup of e, starts its process and begins to supervise it. It returns once
// the process has called exec, or has been killed while that was blocked. After an error the entry is gone.
func (s *Server) start(e *entry, req *StartRequest) (*Started, error) {
	err := s.prepareSpawn(e, req)
	if err == nil {
		if err = s.launch(e, req); err != nil {
			logStartError(e, err)
		}
	}
	if err != nil {
		s.abandon(e)
		return nil, fmt.Errorf("start %s: %w", e.key, err)
	}
	for _, st := range e.streams {
		st.Start()
	}
	s.mu.Lock()
	started := &Started{Proc: e.proc}
	s.mu.Unlock()
	s.log.Info("process started", "key", e.key, "pid", started.PID)
	if req.Leased {
		s.leaseChanged() // the lease may have expired during the start
	}
	go s.supervise(e)
	return started, nil
}

// addEntry adds an entry in StateStarting, unless its key or the executor that its environment names is in use.
// Shutdown waits until it has exited or been abandoned.
func (s *Server) addEntry(req *StartRequest) (*entry, error) {
	id, err := identityOf(req.Env)
	if err != nil {
		return nil, invalid("%s: %v", req.Key, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closing:
		return nil, &Error{ReasonShuttingDown, "supervisor is shutting down"}
	case s.entries[req.Key] != nil:
		return nil, &Error{ReasonDuplicateKey, req.Key + " is " + string(s.entries[req.Key].state)}
	case req.Leased && !s.leaseValid():
		return nil, &Error{ReasonLeaseOver, req.Key + " requires a valid lease"}
	case len(s.entries) >= MaxEntries:
		detail := fmt.Sprintf("limit of %d running or unacknowledged entries reached", len(s.entries))
		return nil, &Error{ReasonTooMany, detail}
	}
	if other := s.byID[id]; other != nil {
		return nil, invalid("%s: its environment names the same executor or driver as %s", req.Key, other.key)
	}
	e := newEntry(req.Key, id)
	e.user = req.RunAs
	e.leased = req.Leased
	e.managesChildren = req.ManagesChildren
	e.limitSpec = limits.Spec{
		Cores:          req.Cores,
		AllocatedBytes: req.MemoryMiB << 20,
		HardLimitBytes: req.MemoryLimitMiB << 20,
		SurvivesOOM:    req.SurvivesOOM,
	}
	s.entries[req.Key], s.byID[id] = e, e
	s.active.Add(1)
	return e, nil
}

// abandon removes an entry whose process could not be started, with its output streams and its cgroup.
func (s *Server) abandon(e *entry) {
	for _, st := range e.streams {
		st.Discard()
	}
	if e.cgroup != nil {
		const succeeded = false
		e.cgroup.Remove(succeeded)
	}
	s.mu.Lock()
	delete(s.entries, e.key)
	delete(s.byID, e.id)
	s.mu.Unlock()
	s.active.Done()
}

// prepareSpawn opens the output streams and the cgroup. On error the caller must call abandon.
func (s *Server) prepareSpawn(e *entry, req *StartRequest) (err error) {
	for _, out := range []struct{ path, header string }{{req.Stdout, ""}, {req.Stderr, req.Header}} {
		st, err := logfile.Open(out.path, outputOptions(req), &s.buffers)
		if err != nil {
			return &Error{ReasonOutputFailed, err.Error()}
		}
		st.Print(out.header)
		e.streams = append(e.streams, st)
	}
	if s.cgroupsEnabled.Load() {
		e.cgroup, err = s.cgroup.Create(e.key, e.limitSpec)
		if err != nil {
			return &Error{ReasonSpawnFailed, err.Error()}
		}
	}
	return nil
}

func outputOptions(req *StartRequest) logfile.Options {
	opts := logfile.Options{Masked: req.Masked}
	if rot := req.Rotation; !rot.Disabled {
		opts.MaxBytes = cmp.Or(rot.MaxBytes, DefaultRotateBytes)
		opts.KeepFiles = cmp.Or(rot.KeepFiles, DefaultRotateFiles)
	}
	if user := req.RunAs; user != nil {
		opts.Account = &logfile.Account{UID: int(user.UID), GID: int(user.GID)}
	}
	return opts
}

// logStartError appends err to the process's stderr file, where the user will look for it.
func logStartError(e *entry, err error) {
	text := err.Error()
	if typed, ok := errors.AsType[*Error](err); ok {
		text = typed.Detail
	}
	stderr := e.streams[1]
	stderr.Print("could not be started: " + model.RedactText(text) + "\n")
}

// find returns the entry for key. The caller holds mu.
func (s *Server) find(key string) (*entry, error) {
	if e := s.entries[key]; e != nil {
		return e, nil
	}
	return nil, &Error{ReasonUnknownKey, fmt.Sprintf("%q", key)}
}

// handleKill starts to kill an entry, and does not wait for that. It is idempotent and succeeds for an exited process.
func (s *Server) handleKill(req *killRequest) error {
	grace, err := duration(req.GraceMS, MaxGrace)
	if err != nil {
		return err
	}
	s.mu.Lock()
	e, err := s.find(req.Key)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	s.requestKill(e, time.Now().Add(grace), killRequested)
	return nil
}

// handleSignal sends one signal to the main process of a running entry.
func (s *Server) handleSignal(req *signalRequest) error {
	if req.Signal < 1 || req.Signal > 64 {
		return invalid("signal %d", req.Signal)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.find(req.Key)
	if err != nil {
		return err
	}
	if e.state != StateRunning || e.reaped {
		return &Error{ReasonNotRunning, req.Key}
	}
	// The process is not reaped, so its PID cannot have been reused.
	if err := unix.Kill(e.proc.PID, unix.Signal(req.Signal)); err != nil {
		return invalid("signal %s: %v", req.Key, err)
	}
	return nil
}

// list returns one page of entries with keys greater than after, sorted by key.
func (s *Server) list(after string) *listResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := make([]string, 0, len(s.entries))
	for key := range s.entries {
		if key > after {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	page := &listResponse{Entries: []Entry{}}
	if len(keys) > listPageEntries {
		keys, page.More = keys[:listPageEntries], true
	}
	for _, key := range keys {
		page.Entries = append(page.Entries, s.entries[key].view())
	}
	return page
}

// forget deletes an exited entry. An unknown key is not an error, so retries are safe.
func (s *Server) forget(key string) error {
	s.mu.Lock()
	e := s.entries[key]
	if e != nil && e.state != StateExited {
		s.mu.Unlock()
		return &Error{ReasonStillRunning, key}
	}
	delete(s.entries, key)
	s.mu.Unlock()
	if e == nil {
		return nil
	}
	if err := s.exits.forget(key); err != nil {
		// Harmless: the next supervisor reports the exit again.
		s.log.Warn("failed to remove exit from the exit log", "key", key, "err", err)
	}
	return nil
}

// keep sets for how long processes survive a disconnect of the agent, for a planned restart. Zero cancels that.
func (s *Server) keep(req *keepRequest) error {
	d, err := duration(req.ForMS, MaxKeep)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keepUntil = time.Time{}
	if d > 0 {
		s.keepUntil = time.Now().Add(d)
	}
	return nil
}

func (s *Server) shutdown(req *shutdownRequest) error {
	grace, err := duration(req.GraceMS, MaxGrace)
	if err != nil {
		return err
	}
	s.beginShutdown(shutdownCause{why: "requested by agent", grace: grace})
	return nil
}
