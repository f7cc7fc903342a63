package stats

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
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
	// copyTimeout limits the copy from one peer, and copyRetry is the pause after no peer has responded.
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
	Jobs    map[model.AppID]*jobSeries
}

// Preserve keeps the series across restarts until ctx is canceled, and then returns nil. It loads the file, copies
// from peers whatever this master has missed, and saves the file every ten minutes and at the end. A failure costs
// only points.
func (s *Store) Preserve(ctx context.Context) error {
	loaded := false
	nextCopy, nextSave := time.Now(), time.Now().Add(saveInterval)
	every(ctx, time.Second, func() {
		if !s.upToDate.Load() { // the cluster's identity and the peers may not be known
			return
		}
		if !loaded {
			loaded = true
			if err := s.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.deps.Log.Warn("ignoring the saved charts", "file", s.path(), "err", err)
			}
		}
		if !time.Now().Before(nextCopy) && s.missed.Swap(false) {
			if !s.copyFromPeers(ctx) {
				s.missed.Store(true)
			}
			nextCopy = time.Now().Add(copyRetry)
		}
		if !time.Now().Before(nextSave) {
			s.saveOrWarn()
			nextSave = time.Now().Add(saveInterval)
		}
	})
	if loaded { // or else the file has more than the memory
		s.saveOrWarn()
	}
	return nil
}

// Series implements rpc.PeerService.
func (s *Store) Series(_ context.Context, after string) (wire.SeriesPage, error) {
	return s.encodePage(after)
}

func (s *Store) encodePage(after string) (wire.SeriesPage, error) {
	p, next := s.pageAfter(after)
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(p); err != nil {
		return wire.SeriesPage{}, fmt.Errorf("encode series: %w", err)
	}
	return wire.SeriesPage{Data: data.Bytes(), Next: next}, nil
}

// pageAfter copies the series of the jobs that follow an ID.
func (s *Store) pageAfter(after string) (p page, next string) {
	p = page{Cluster: s.deps.View().Cluster().ID, Jobs: make(map[model.AppID]*jobSeries)}
	s.seriesMu.Lock()
	defer s.seriesMu.Unlock()
	if after == "" {
		for _, r := range s.cluster {
			filled := slices.DeleteFunc(slices.Clone(r.slots), func(x slot) bool { return x.StartMs == 0 })
			p.Rings = append(p.Rings, filled)
		}
	}
	points := 0
	for _, id := range keysAfter(s.jobs, after) {
		j := *s.jobs[id]
		j.Buckets = slices.Clone(j.Buckets)
		p.Jobs[id] = &j
		points += 1 + len(j.Buckets)
		if points >= pagePoints {
			return p, string(id)
		}
	}
	return p, ""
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
		if theirs.StepMs < finestStepMs || theirs.SubmittedMs != submittedAt(v, id) {
			continue
		}
		ours := s.jobs[id]
		if ours == nil || ours.SubmittedMs != theirs.SubmittedMs || theirs.weight() > ours.weight() {
			s.jobs[id] = theirs
		}
	}
	return nil
}

// copyFromPeers merges the series of all other masters, because any of them may be new too. It returns false if
// there are some, and none has responded.
func (s *Store) copyFromPeers(ctx context.Context) bool {
	peers, failed := 0, 0
	for m := range s.deps.View().Masters {
		if m.ID == s.deps.ID || m.Removed {
			continue
		}
		peers++
		if err := s.copyFrom(ctx, m.ID); err != nil {
			failed++
			s.deps.Log.Debug("failed to copy the charts of a master", "master", string(m.ID), "err", err)
		}
	}
	return peers == 0 || failed < peers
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

func (s *Store) save() error {
	var file []byte
	for after := ""; ; {
		p, err := s.encodePage(after)
		if err != nil {
			return err
		}
		file = binary.BigEndian.AppendUint32(file, uint32(len(p.Data)))
		file = binary.BigEndian.AppendUint32(file, crc32.ChecksumIEEE(p.Data))
		file = append(file, p.Data...)
		if p.Next == "" {
			break
		}
		after = p.Next
	}
	// Raft needs the last free space more than the charts do.
	if err := datadir.CheckHeadroom(s.deps.DataDir, int64(len(file))); err != nil {
		return err
	}
	return atomicfile.Write(s.path(), file, datadir.FileMode)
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
