//go:build linux

package logship

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/proclog"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	maxStreams = 3
	// A piece below minPieceBytes is sent again with the next output. The archive then deletes the shorter
	// one, so a slow log does not become thousands of tiny objects.
	minPieceBytes = 64 << 10
	// maxReadFailures ends the attempts to read a log of an exited process, which may have replaced it.
	maxReadFailures = 3
)

// process records how much of one process's output is archived.
type process struct {
	ref       model.ExecutorRef
	ticket    string    // from the launch request; authorizes the worker to archive this process's output
	owner     string    // empty unless it is authenticated
	lastTurn  time.Time // zero before the first
	streams   []*stream // those that are not fully archived
	hasOutput bool      // besides the header that the worker writes to stderr
	backlog   bool      // it may have output that no read has reached
}

type stream struct {
	name     api.LogStream
	from     int64 // where the next piece starts; before archived if the last piece is to be sent again
	archived int64 // where the last piece ended
	failures int   // of reads after the exit
}

// newProcess returns the progress of a process. offsets has the streams that an earlier worker process has left
// unfinished. If it is empty, all streams start at 0.
func newProcess(ref model.ExecutorRef, ticket string, offsets logOffsets) *process {
	resumed := len(offsets) > 0
	p := &process{ref: ref, ticket: ticket, hasOutput: resumed}
	for _, name := range []api.LogStream{api.LogStdout, api.LogStderr, api.LogEvents} {
		from, wanted := offsets[name]
		if !resumed {
			wanted = name != api.LogEvents || model.IsDriver(ref.Job) // only a driver has an event log
		}
		if wanted {
			p.streams = append(p.streams, &stream{name: name, from: from, archived: from})
		}
	}
	return p
}

func (p *process) source() logSource { return logSource{Ref: p.ref, Ticket: p.ticket} }

func (p *process) done() bool { return len(p.streams) == 0 }

func (p *process) offsets() logOffsets {
	offsets := logOffsets{}
	for _, st := range p.streams {
		offsets[st.name] = st.from
	}
	return offsets
}

// read returns the next piece of each stream that has grown or ended. After the exit, it gives up on a stream whose
// file is missing or stays unreadable. A process that has printed nothing yields no pieces, so that it costs the
// archive nothing, and is simply finished when it exits.
func (p *process) read(dir *workdir.Dir, limits wire.ArchiveLimits, exited bool) (pieces []wire.LogPiece) {
	p.backlog = false
	p.streams = slices.DeleteFunc(p.streams, func(st *stream) (abandon bool) {
		piece, more, err := st.read(dir, p.ref, limits.Tail(p.ref.Job, string(st.name)), exited)
		if err != nil && exited {
			st.failures++
			return errors.Is(err, fs.ErrNotExist) || st.failures >= maxReadFailures
		}
		if err != nil {
			return false // the next turn tries again
		}
		hasData := len(piece.Data) > 0
		if hasData || piece.Final {
			piece.Ticket = p.ticket
			pieces = append(pieces, piece)
			p.backlog = p.backlog || more
		}
		if !p.hasOutput && hasData {
			p.hasOutput = !onlyHeader(piece)
		}
		return false
	})
	if p.hasOutput {
		return pieces
	}
	if exited {
		p.acknowledge(pieces) // finishes the streams without sending them
	}
	return nil
}

// onlyHeader reports whether p holds nothing but the header that the worker writes to stderr before a process starts.
func onlyHeader(p wire.LogPiece) bool {
	header, rest, found := bytes.Cut(p.Data, []byte("\n"+api.LogHeaderRule+"\n"))
	return p.Offset == 0 && found && len(rest) == 0 && bytes.HasPrefix(header, []byte(api.LogHeaderStart))
}

// read returns the next piece of a stream, and whether more output follows it. The piece has no data if the stream
// has not grown. It is final if the process has exited and nothing follows. If tail is positive, the archive keeps
// only that many bytes from the end of the stream, so read skips what precedes them.
func (st *stream) read(
	dir *workdir.Dir, ref model.ExecutorRef, tail int64, exited bool,
) (p wire.LogPiece, more bool, err error) {
	log, err := proclog.Open(dir, ref, st.name)
	if err != nil {
		return p, false, err
	}
	defer log.Close()
	from, end := log.Range()
	if tail > 0 {
		from = max(from, end-tail)
	}
	p = wire.LogPiece{Ref: ref, Stream: string(st.name), Offset: max(from, st.from)}
	if end <= st.archived && !exited {
		return p, false, nil
	}
	p.Data, err = log.ReadRange(p.Offset, min(end, p.Offset+wire.MaxLogPieceBytes))
	more = p.Offset+wire.MaxLogPieceBytes < end
	p.Final = exited && !more
	return p, more, err
}

// acknowledge records that pieces are archived, and drops the streams whose final piece is among them. It ignores the
// pieces of other processes.
func (p *process) acknowledge(pieces []wire.LogPiece) {
	p.streams = slices.DeleteFunc(p.streams, func(st *stream) (done bool) {
		i := slices.IndexFunc(pieces, func(x wire.LogPiece) bool {
			return x.Ref == p.ref && x.Stream == string(st.name)
		})
		if i < 0 {
			return false
		}
		piece := pieces[i]
		st.archived = piece.Offset + int64(len(piece.Data))
		st.from = st.archived
		if len(piece.Data) < minPieceBytes { // send it again with the next output, to replace it by a larger piece
			st.from = piece.Offset
		}
		return piece.Final
	})
}
