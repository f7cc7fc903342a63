package archive

import (
	"context"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/wire"
)

const (
	// checkInterval is how often Run decides whether to probe the store, and whether to sweep it.
	checkInterval = 10 * time.Second
	// A sweep starts after sweepInterval, or sooner if earlySweepBytes were written.
	sweepInterval   = 5 * time.Minute
	earlySweepBytes = 256 << 20
	// sweepPauseFactor keeps a master from sweeping all the time. After a sweep it pauses for this many times
	// as long as the sweep took, but for at most sweepInterval.
	sweepPauseFactor = 10
	// probeName is the file that tests whether the store accepts writes.
	probeName = ".hearth-probe"
)

// Run checks the store, expires logs and copies those that this master lacks, until ctx is canceled.
func (s *Service) Run(ctx context.Context) error {
	defer s.stop()
	var pauseUntil, nextSweep time.Time
	var roleAtLastSweep raftRole
	for retry.Sleep(ctx, checkInterval) == nil {
		began := time.Now()
		due := !began.Before(nextSweep)
		if s.needsProbe(due) {
			// Problem reports the result.
			_ = s.writeToStore(ctx, []wire.ArchiveObject{{Name: probeName, Data: []byte("ok\n")}})
		}

		role := s.currentRole()
		wantSweep := due || role != roleAtLastSweep || s.needsEarlySweep()
		if !wantSweep || began.Before(pauseUntil) {
			continue
		}
		s.bytesSinceSweep.Store(0)
		roleAtLastSweep = role
		err := s.sweep(ctx)
		s.lastSweepErr.Store(&err)
		pauseUntil = time.Now().Add(min(sweepPauseFactor*time.Since(began), sweepInterval))
		nextSweep = time.Now().Add(sweepInterval)
	}
	return nil
}

// needsEarlySweep reports whether the next sweep should not wait for sweepInterval: much was written, so a
// quota may be exceeded; this master may lack objects; or there is a problem that a sweep may clear.
func (s *Service) needsEarlySweep() bool {
	return s.bytesSinceSweep.Load() > earlySweepBytes || s.Missing() != 0 || s.Problem() != nil
}

// raftRole is the part of Raft's state that decides what a sweep does. A change starts a sweep.
type raftRole struct {
	configurationIndex uint64 // changes when a master joins, which may have logs that this one lacks
	sweepsSharedStore  bool   // only the leader does
}

func (s *Service) currentRole() raftRole {
	_, configurationIndex, _ := s.Servers() // a sweep reports the error
	return raftRole{configurationIndex: configurationIndex, sweepsSharedStore: s.sharesStore() && s.Leading()}
}

// needsProbe reports whether to test the store with a write, so that Problem is current even while no worker
// sends output. A failing store is tested at every check, and a working one when a sweep is due. A private
// store is not tested before its first real write, because the probe would create its directory.
func (s *Service) needsProbe(sweepDue bool) bool {
	lastWriteErr := s.lastWriteErr.Load()
	everWritten := lastWriteErr != nil
	if everWritten && *lastWriteErr != nil {
		return true
	}
	inUse := s.sharesStore() || everWritten
	return inUse && sweepDue
}

// Problem returns the cause of api.AlarmLogArchive, or nil: the last write or the last sweep has failed, or a
// batch was just refused. It never blocks.
func (s *Service) Problem() error {
	for _, err := range []*error{s.lastWriteErr.Load(), s.lastSweepErr.Load()} {
		if err != nil && *err != nil {
			return *err
		}
	}
	if time.Since(time.UnixMilli(s.lastRefusalMs.Load())) < checkInterval {
		return errOverloaded
	}
	return nil
}

// Bytes returns the size of the archive at the last sweep. With a shared store it is 0 on a standby, because
// only the leader sweeps.
func (s *Service) Bytes() int64 { return s.storedBytes.Load() }
