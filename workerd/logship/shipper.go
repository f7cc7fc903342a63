//go:build linux

package logship

import (
	"context"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// interval is how often the output of a running process is sent. With one sendTimeout for a
	// frozen master, it stays below the 30 s that a power cut may lose.
	interval    = 10 * time.Second
	sendTimeout = 10 * time.Second
	// exitDelay lets the processes of a job array share a batch.
	exitDelay = 500 * time.Millisecond
	// A batch is sent once it has batchBytes. With batchPause, a worker sends about 10 MiB/s at most.
	batchBytes = 512 << 10
	batchPause = 50 * time.Millisecond
	// maxPassTime is how long a backlog can keep a process that has just exited waiting, besides the batch in flight.
	maxPassTime = time.Second
	// maxPruneDelay is how long a failing archive keeps directories from being pruned.
	maxPruneDelay = 24 * time.Hour
)

// Deps holds a Shipper's dependencies.
type Deps struct {
	Worker  model.WorkerID
	Dir     *workdir.Dir
	Masters func() []string // gRPC addresses
	Dial    rpc.DialConfig
	// Running returns the processes that may still write.
	Running func(context.Context) (map[model.ExecutorRef]bool, error)
	// Changed is called when Pending or Stuck may have changed.
	Changed func(context.Context)
	Log     hclog.Logger
}

// Shipper archives output in the background. It is safe for concurrent use.
type Shipper struct {
	Deps
	wake         chan struct{} // capacity 1
	hurry        atomic.Bool
	failingSince atomic.Pointer[time.Time]
	wakes        atomic.Int64 // calls of Wake
	failedWakes  atomic.Int64 // if the last pass failed, the value of wakes when it began, and otherwise 0; see Stuck

	mu        sync.Mutex
	processes map[model.ExecutorRef]*process // only Run uses the values

	// Run owns the rest.
	limits      wire.ArchiveLimits // zero until a master has responded
	masterIndex uint32             // into Masters, modulo its length
	conn        *rpc.Conn          // separate from the session's, so that it cannot delay heartbeats
	// maxPieces bounds a batch. It shrinks after a failure, so that a slow store makes progress.
	maxPieces int
}

// New returns a Shipper that resumes where an earlier worker process has stopped.
func New(deps Deps) *Shipper {
	s := &Shipper{
		Deps: deps, wake: make(chan struct{}, 1), maxPieces: wire.MaxLogPieces,
		processes: map[model.ExecutorRef]*process{}, masterIndex: crc32.ChecksumIEEE([]byte(deps.Worker)),
	}
	for source, offsets := range loadUnarchived(s.Dir) {
		p := newProcess(source.Ref, source.Ticket, offsets)
		p.owner = s.Dir.Owner(p.ref.Job)
		s.processes[p.ref] = p
	}
	s.Wake()
	return s
}

// Track adds a process that is about to start. It writes to the work directory.
func (s *Shipper) Track(ref model.ExecutorRef, ticket string) {
	p := newProcess(ref, ticket, nil)
	p.owner = s.Dir.Owner(ref.Job)
	if err := markUnarchived(s.Dir, p.source(), nil); err != nil {
		s.Log.Warn("failed to record a process for the log archive", "executor", ref.String(), "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes[ref] = p
}

// Wake tells Run that a process has exited. It never blocks.
func (s *Shipper) Wake() {
	s.wakes.Add(1)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Hurry removes the delay after an exit, for a worker that is stopping.
func (s *Shipper) Hurry() {
	s.hurry.Store(true)
	s.Wake()
}

// Pending reports whether a process is running or has output that is not archived.
func (s *Shipper) Pending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.processes) > 0
}

// Stuck reports whether the last attempt began after the last Wake or Hurry, and failed on all masters.
func (s *Shipper) Stuck() bool { return s.failedWakes.Load() == s.wakes.Load() }

func (s *Shipper) failing() bool { return s.failingSince.Load() != nil }

// AppsAwaitingArchive returns the applications whose directories must not be pruned yet, because they have output
// that is not archived. It returns none once the archive has been failing for maxPruneDelay.
func (s *Shipper) AppsAwaitingArchive() map[model.JobID]bool {
	apps := map[model.JobID]bool{}
	if s.delaysPruning() {
		for _, p := range s.list() {
			apps[p.ref.Job] = true
		}
	}
	return apps
}

// AwaitsArchive is like AppsAwaitingArchive for the directory of one process.
func (s *Shipper) AwaitsArchive(ref model.ExecutorRef) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.processes[ref] != nil && s.delaysPruning()
}

// delaysPruning reports whether unarchived output still delays pruning.
func (s *Shipper) delaysPruning() bool {
	since := s.failingSince.Load()
	return since == nil || time.Since(*since) < maxPruneDelay
}

func (s *Shipper) list() []*process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.processes))
}

// Run sends output to the archive, one pass at a time, until ctx is canceled. It logs when the archive begins to
// fail and when it works again.
func (s *Shipper) Run(ctx context.Context) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	defer s.disconnect()
	backlog := false // the last pass has left output unsent
	for ctx.Err() == nil {
		all := s.await(ctx, tick.C, backlog)
		if !s.Pending() {
			s.disconnect()
			continue
		}
		wakes := s.wakes.Load()
		var err error
		backlog, err = s.pass(ctx, all, s.send)
		if err == nil {
			if all && s.failingSince.Swap(nil) != nil { // only a pass over all processes proves the recovery
				s.Log.Info("archiving logs again")
			}
			s.failedWakes.Store(0)
		} else {
			if ctx.Err() == nil && s.failingSince.CompareAndSwap(nil, new(time.Now())) {
				s.Log.Warn("failed to archive logs; retrying", "err", err)
			}
			s.failedWakes.Store(wakes)
		}
		s.Changed(ctx)
	}
	return nil
}

// await blocks until the next pass is due: at the periodic tick, shortly after a process has exited, or sooner if the
// last pass has left a backlog or failed. all reports whether the pass must also read the processes that still run,
// which it must at a tick and while the archive is failing.
func (s *Shipper) await(ctx context.Context, tick <-chan time.Time, backlog bool) (all bool) {
	var soon <-chan time.Time
	if backlog {
		soon = time.After(batchPause)
	} else if s.failing() {
		soon = time.After(interval / 2)
	}
	select {
	case <-ctx.Done():
	case <-tick:
		return true
	case <-soon:
	case <-s.wake:
		if !s.hurry.Load() && !backlog {
			_ = retry.Sleep(ctx, exitDelay) // Run checks ctx
		}
	}
	return s.failing()
}

// sender archives one batch.
type sender func(context.Context, []wire.LogPiece) error

// batch is the pieces that are sent together.
type batch struct {
	pieces    []wire.LogPiece
	processes []*process // that the pieces belong to
	bytes     int
}

// pass sends, in batches, the output of the processes that have exited or have a backlog. If all is set, it includes
// the other running processes. It stops at the first failure. It also stops after maxPassTime, once each owner has
// had a turn, so that the next pass finds the processes that have exited meanwhile. backlog then reports that.
func (s *Shipper) pass(ctx context.Context, all bool, send sender) (backlog bool, failure error) {
	list := s.list()
	running, err := s.Running(ctx) // after the list and before the reads, so that no output is missed
	if err != nil {
		return false, nil //nolint:nilerr // the worker is stopping
	}
	for _, p := range list {
		p.backlog = p.backlog || all
	}
	q := newQueue(slices.DeleteFunc(list, func(p *process) bool { return running[p.ref] && !p.backlog }))
	for began := time.Now(); !q.empty(); {
		b := s.fill(q, running)
		if len(b.pieces) == 0 {
			break
		}
		if err := send(ctx, b.pieces); err != nil {
			s.maxPieces /= 2 // a slow store may manage a smaller batch in time
			s.finishSilent(q, running)
			return false, err
		}
		s.maxPieces = min(s.maxPieces+maxStreams, wire.MaxLogPieces)
		s.acknowledge(b, q)
		outOfTime := time.Since(began) >= maxPassTime && q.allServed()
		if q.empty() || outOfTime {
			break
		}
		_ = retry.Sleep(ctx, batchPause) // if ctx is canceled, the next send fails
	}
	return !q.empty(), nil
}

// fill builds the next batch. It gives the processes in q turns until the batch is full or q is empty. Each adds at
// most one piece of each stream, and its owner is charged for the bytes.
func (s *Shipper) fill(q *queue, running map[model.ExecutorRef]bool) (b batch) {
	for !q.empty() {
		p := q.pop()
		p.lastTurn = time.Now()
		own := p.read(s.Dir, s.limits, !running[p.ref])
		if p.done() {
			s.save(p)
		}
		if p.done() || len(own) == 0 {
			continue
		}
		b.pieces = append(b.pieces, own...)
		b.processes = append(b.processes, p)
		for _, piece := range own {
			b.bytes += len(piece.Data)
			q.charge(p, len(piece.Data))
		}
		if b.bytes >= batchBytes || len(b.pieces)+maxStreams > s.maxPieces {
			break
		}
	}
	return b
}

// acknowledge records that b is archived, and queues the processes that have more to send.
func (s *Shipper) acknowledge(b batch, q *queue) {
	for _, p := range b.processes {
		p.acknowledge(b.pieces)
		s.save(p)
		if p.backlog && !p.done() {
			q.push(p)
		}
	}
}

// finishSilent empties q after a failed send. It finishes the processes that have exited without printing anything,
// so that they need not wait for an archive that is down.
func (s *Shipper) finishSilent(q *queue, running map[model.ExecutorRef]bool) {
	for !q.empty() {
		p := q.pop()
		if running[p.ref] || p.hasOutput {
			continue
		}
		const exited = true
		p.read(s.Dir, s.limits, exited)
		if p.done() {
			s.save(p)
		}
	}
}

// save writes p's offsets to the work directory, or forgets p if all of its output is archived. It ignores errors,
// after which a restarted worker only sends some output again.
func (s *Shipper) save(p *process) {
	if !p.done() {
		_ = markUnarchived(s.Dir, p.source(), p.offsets())
		return
	}
	_ = markArchived(s.Dir, p.source())
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.processes, p.ref)
}

// send archives a batch through any master. It tries each once, starting with the last that worked.
func (s *Shipper) send(ctx context.Context, pieces []wire.LogPiece) error {
	addrs, err := s.Masters(), model.ErrNoLeader
	for range addrs {
		if err = s.sendTo(ctx, addrs[s.masterIndex%uint32(len(addrs))], pieces); err == nil {
			break
		}
		s.disconnect()
		s.masterIndex++
	}
	return err
}

// sendTo archives a batch through the master at addr, and takes the archive's current limits from the response.
func (s *Shipper) sendTo(ctx context.Context, addr string, pieces []wire.LogPiece) (err error) {
	if s.conn == nil {
		s.conn, err = rpc.Dial(addr, s.Dial)
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	s.limits, err = rpc.ArchiveClient(s.conn).ArchiveLogs(ctx, wire.LogBatch{Worker: s.Worker, Pieces: pieces})
	return err
}

func (s *Shipper) disconnect() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}
