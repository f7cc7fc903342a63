package download

import (
	"context"
	"errors"
	"io"

	"github.com/hearthd/hearth/api"
)

// Limits of the files that one request reads ahead.
const (
	maxAheadBytes = 8 << 20 // they are held in memory
	minAheadFiles = 32
	// aheadGrowth is how many files a request asks for, for each file that the previous request got. The lists thus
	// stay short for a worker that sends few of the files, or none.
	aheadGrowth = 8
)

var errMismatch = errors.New("the worker has sent other data than it had listed; try again")

// receiver fetches files, and reads ahead so that small files do not cost a round trip each.
type receiver struct {
	source Source
	ahead  map[File][]byte // the complete files that came with the last request
}

// receive writes exactly f.Size bytes, or fails. next are the files that the caller expects to ask for afterwards.
func (r *receiver) receive(ctx context.Context, f File, next []File, w io.Writer) error {
	if data, ok := r.ahead[f]; ok {
		_, err := w.Write(data)
		return err
	}
	next, list, aheadBytes := r.chooseAhead(f, next)
	req := api.LogRequest{Ref: f.Process, Stream: api.LogFile, Path: f.Path, Version: f.Version, NextFiles: list}
	var got int64
	rest := make([]byte, 0, aheadBytes)
	err := r.source.ReadLog(ctx, req, func(chunk api.LogChunk) error {
		own := min(int64(len(chunk.Data)), max(0, f.Size-got))
		if chunk.Offset != got || int64(len(rest)+len(chunk.Data))-own > aheadBytes {
			return errMismatch
		}
		got += int64(len(chunk.Data))
		rest = append(rest, chunk.Data[own:]...)
		_, err := w.Write(chunk.Data[:own])
		return err
	})
	if err != nil {
		return err
	}
	if got < f.Size {
		return errMismatch
	}
	r.ahead = map[File][]byte{}
	for _, n := range next {
		if int64(len(rest)) <= n.Size {
			break
		}
		if rest[n.Size] != api.EndOfNextFile {
			clear(r.ahead)
			return errMismatch
		}
		r.ahead[n], rest = rest[:n.Size], rest[n.Size+1:]
	}
	return nil
}

// chooseAhead returns the start of next that fits into the request for f, the same files as api.LogRequest.NextFiles,
// and the number of bytes that they add to the response.
func (r *receiver) chooseAhead(f File, next []File) (chosen []File, list string, size int64) {
	var entries []byte
	for i, n := range next[:min(len(next), max(minAheadFiles, aheadGrowth*len(r.ahead)))] {
		longer := n.AppendTo(entries)
		if n.Process != f.Process || n.Size >= maxAheadBytes-size || len(longer) > api.MaxNextFiles {
			break
		}
		chosen, entries, size = next[:i+1], longer, size+n.Size+1
	}
	return chosen, string(entries), size
}
