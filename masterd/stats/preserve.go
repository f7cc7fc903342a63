package stats

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// File is the name of the file with the series in a master's data directory. It may be deleted at any time.
const File = "stats.bin"

const (
	saveInterval = 10 * time.Minute
	// copyTimeout limits the copy from one peer, and copyRetry is the pause before the next attempt.
	copyTimeout = 30 * time.Second
	copyRetry   = 30 * time.Second
	// pagePoints is about how many points of jobs a page has. They take under 2 MiB.
	pagePoints = 30_000
)

var errCorrupt = errors.New("the series are corrupt")

// page is the unit in which series are copied and saved, encoded with encoding/gob. Only the first has Rings.
type page struct {
	Cluster string
	Rings   [][]slot
	Jobs    map[model.JobID]*jobSeries
}

// Preserve keeps the series across restarts until ctx is canceled, and then returns nil. It loads the file, copies
// from peers whatever this master has missed, and saves the file every ten minutes and at the end. A failure costs
// only points.
func (s *Store) Preserve(ctx context.Context) error {
	var failed map[model.MasterID]bool
	nextCopy, nextSave := time.Now(), time.Now().Add(saveInterval)
	every(ctx, time.Second, func() {
		if !s.upToDate.Load() { // the cluster's identity and the peers may not be known
			return
		}
		if !s.loaded.Load() {
			if err := s.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.deps.Log.Warn("ignoring the saved charts", "file", s.path(), "err", err)
			}
			s.loaded.Store(true)
		}
		wanted := s.missed.Load() || len(failed) > 0
		if wanted && !time.Now().Before(nextCopy) {
			failed = s.copyFromPeers(ctx, failed)
			nextCopy = time.Now().Add(copyRetry)
		}
		if !time.Now().Before(nextSave) {
			s.saveOrWarn()
			nextSave = time.Now().Add(saveInterval)
		}
	})
	if s.loaded.Load() { // or else the file has more than the memory
		s.saveOrWarn()
	}
	return nil
}

// Series implements rpc.PeerService. It returns model.ErrUnavailable until Preserve has loaded the file.
func (s *Store) Series(_ context.Context, after string) (wire.SeriesPage, error) {
	if !s.loaded.Load() {
		return wire.SeriesPage{}, fmt.Errorf("%w: the master has not loaded its charts yet", model.ErrUnavailable)
	}
	ids := s.jobsAfter(after)
	p, taken := s.pageOf(ids, after == "")
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(p); err != nil {
		return wire.SeriesPage{}, fmt.Errorf("encode series: %w", err)
	}
	if taken == len(ids) {
		return wire.SeriesPage{Data: data.Bytes()}, nil
	}
	return wire.SeriesPage{Data: data.Bytes(), Next: string(ids[taken-1])}, nil
}

// jobsAfter lists the jobs with a series whose IDs are greater than after, in order.
func (s *Store) jobsAfter(after string) []model.JobID {
	s.seriesMu.Lock()
	jobs := maps.Clone(s.jobs) // sorting takes much longer
	s.seriesMu.Unlock()
	return keysAfter(jobs, after)
}

// keysAfter returns the keys that are greater than after, in order.
func keysAfter[K ~string, V any](m map[K]V, after string) []K {
	var keys []K
	for k := range m {
		if string(k) > after {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

// pageOf copies the series of as many of the first ids as fit on a page.
func (s *Store) pageOf(ids []model.JobID, withRings bool) (p page, taken int) {
	p = page{Cluster: s.deps.View().Cluster().ID, Jobs: make(map[model.JobID]*jobSeries)}
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	if withRings {
		for _, r := range s.cluster {
			filled := slices.DeleteFunc(slices.Clone(r.slots), func(x slot) bool { return x.StartMs == 0 })
			p.Rings = append(p.Rings, filled)
		}
	}
	for points := 0; taken < len(ids) && points < pagePoints; taken++ {
		if j := s.jobs[ids[taken]]; j != nil {
			clone := *j
			clone.Buckets = slices.Clone(j.Buckets)
			p.Jobs[ids[taken]] = &clone
			points += 1 + len(j.Buckets)
		}
	}
	return p, taken
}

// mergePage takes from a page each job and each period of the cluster that it has more records of.
func (s *Store) mergePage(data []byte) error {
	var p page
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&p); err != nil {
		return fmt.Errorf("%w: %w", errCorrupt, err)
	}
	v := s.deps.View()
	if p.Cluster != v.Cluster().ID && p.Cluster != v.Predecessor() {
		return fmt.Errorf("the series belong to cluster %q, not %q", p.Cluster, v.Cluster().ID)
	}
	nowMs := s.deps.Wall().UnixMilli()
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	for i, slots := range p.Rings[:min(len(p.Rings), len(s.cluster))] {
		for _, theirs := range slots {
			ours := s.cluster[i].at(theirs.StartMs)
			newer := theirs.StartMs > ours.StartMs && theirs.StartMs <= nowMs
			fuller := theirs.StartMs == ours.StartMs && theirs.Bucket.weight() > ours.Bucket.weight()
			if newer || fuller {
				*ours = theirs
			}
		}
	}
	for id, theirs := range p.Jobs {
		job, known := v.JobOrEvicted(id)
		if !known || theirs.SubmittedMs != job.SubmittedWall || theirs.StepMs < finestStepMs {
			continue
		}
		ours := s.jobs[id]
		if ours == nil || ours.SubmittedMs != theirs.SubmittedMs || theirs.weight() > ours.weight() {
			s.jobs[id] = theirs
		}
	}
	return nil
}

// copyFromPeers merges the series of the masters in retry, and returns those that failed. If this master has
// missed some time, it asks all others, because any of them may be new too.
func (s *Store) copyFromPeers(ctx context.Context, retry map[model.MasterID]bool) map[model.MasterID]bool {
	all, failed := s.missed.Swap(false), make(map[model.MasterID]bool)
	for m := range s.deps.View().Masters {
		wanted := all || retry[m.ID]
		if !wanted || m.ID == s.deps.ID || m.Removed {
			continue
		}
		if err := s.copyFrom(ctx, m.ID); err != nil {
			failed[m.ID] = true
			s.deps.Log.Debug("failed to copy the charts of a master", "master", string(m.ID), "err", err)
		}
	}
	return failed
}

func (s *Store) copyFrom(ctx context.Context, id model.MasterID) error {
	peer, err := s.deps.Peer(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for after := ""; ; {
		p, err := peer.Series(ctx, after)
		if err != nil {
			return err
		}
		if err := s.mergePage(p.Data); err != nil || p.Next == "" {
			return err
		}
		after = p.Next
	}
}

func (s *Store) path() string { return filepath.Join(s.deps.DataDir, File) }

// headerBytes precede each page in the file: its length and its CRC-32, both big-endian.
const headerBytes = 8

func (s *Store) saveOrWarn() {
	if err := s.save(); err != nil {
		s.deps.Log.Warn("failed to save the charts; a restart of all masters will lose their latest points", "err", err)
	}
}

// save replaces the file. It needs memory for only one page.
func (s *Store) save() error { return atomicfile.Stream(s.path(), datadir.FileMode, s.writePages) }

func (s *Store) writePages(w io.Writer) error {
	ids := s.jobsAfter("")
	var data bytes.Buffer
	for first := true; first || len(ids) > 0; first = false {
		p, taken := s.pageOf(ids, first)
		ids = ids[taken:]
		data.Reset()
		if err := gob.NewEncoder(&data).Encode(p); err != nil {
			return err
		}
		// Raft needs the last free space more than the charts do.
		if err := datadir.CheckHeadroom(s.deps.DataDir, int64(data.Len())); err != nil {
			return err
		}
		header := binary.BigEndian.AppendUint32(nil, uint32(data.Len()))
		header = binary.BigEndian.AppendUint32(header, crc32.ChecksumIEEE(data.Bytes()))
		if _, err := io.Copy(w, io.MultiReader(bytes.NewReader(header), &data)); err != nil {
			return err
		}
	}
	return nil
}

// load merges the pages of the file, up to the first one that is corrupt.
func (s *Store) load() error {
	file, err := os.ReadFile(s.path())
	if err != nil {
		return err
	}
	for len(file) > 0 {
		if len(file) < headerBytes {
			return errCorrupt
		}
		size, checksum := int(binary.BigEndian.Uint32(file)), binary.BigEndian.Uint32(file[4:])
		file = file[headerBytes:]
		if size > len(file) || crc32.ChecksumIEEE(file[:size]) != checksum {
			return errCorrupt
		}
		if err := s.mergePage(file[:size]); err != nil {
			return err
		}
		file = file[size:]
	}
	return nil
}
