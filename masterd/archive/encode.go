package archive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// maxPackedBytes is the size up to which a complete stream goes into a pack.
	maxPackedBytes = 16 << 10
	// maxObjectBytes bounds an object, also after decompression.
	maxObjectBytes = 8 << 20
)

// encoder turns the output that workers send into objects. It reuses its compressor, which takes a megabyte,
// so it is not safe for concurrent use. Its methods ignore errors, because they write only to memory.
type encoder struct{ zip *gzip.Writer }

// encode turns the pieces of one shard into objects. The small, complete streams go into one pack, so that a
// job of many short processes does not cost a file for each. Every other piece becomes a chunk. template has
// the fields that all objects share: the application, the owner, the worker and the time.
func (e *encoder) encode(template object, pieces []wire.LogPiece) (objects []wire.ArchiveObject) {
	var small []wire.LogPiece
	for _, piece := range pieces {
		wholeStream := piece.Offset <= 0 && piece.Final
		if wholeStream && len(piece.Data) <= maxPackedBytes {
			small = append(small, piece)
		} else {
			objects = append(objects, e.encodeChunk(template, piece))
		}
	}
	if len(small) > 0 {
		objects = append(objects, e.encodePack(template, small))
	}
	return objects
}

// encodeChunk returns the chunk that holds one piece of a stream.
func (e *encoder) encodeChunk(template object, piece wire.LogPiece) wire.ArchiveObject {
	chunk := template
	chunk.firstID, chunk.lastID = piece.Ref.Executor, piece.Ref.Executor
	chunk.from, chunk.to = piece.Offset, piece.Offset+int64(len(piece.Data))
	chunk.stream = piece.Stream
	chunk.final = piece.Final
	return e.compress(chunk, piece.Data)
}

// encodePack returns a pack with one file for each piece. Each piece must be a whole stream, and there must
// be at least one.
func (e *encoder) encodePack(template object, pieces []wire.LogPiece) wire.ArchiveObject {
	pack := template
	pack.stream = packStream
	pack.final = true
	pack.firstID = pieces[0].Ref.Executor

	var tarball bytes.Buffer
	files := tar.NewWriter(&tarball)
	for _, piece := range pieces {
		id := piece.Ref.Executor
		pack.firstID = min(pack.firstID, id)
		pack.lastID = max(pack.lastID, id)
		header := &tar.Header{Name: pathInPack(id, piece.Stream), Size: int64(len(piece.Data)), Mode: 0o600}
		_ = files.WriteHeader(header)
		_, _ = files.Write(piece.Data)
	}
	_ = files.Close()
	pack.to = int64(crc32.ChecksumIEEE(tarball.Bytes())) // a pack has a checksum in place of a byte range
	return e.compress(pack, tarball.Bytes())
}

// compress returns data as an object that is ready to store. Its name is that of o, with the compressed size.
func (e *encoder) compress(o object, data []byte) wire.ArchiveObject {
	if e.zip == nil {
		e.zip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed)
	}
	var out bytes.Buffer
	e.zip.Reset(&out)
	_, _ = e.zip.Write(data)
	_ = e.zip.Close()
	o.size = int64(out.Len())
	return wire.ArchiveObject{Name: o.String(), Data: out.Bytes()}
}

// decompress returns the content of an object. It fails if the object is corrupt, which gzip's checksum shows.
func decompress(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxObjectBytes))
}

// pathInPack returns the name that a stream has inside a pack, such as "7/stdout".
func pathInPack(id model.ExecutorID, stream string) string { return fmt.Sprintf("%d/%s", id, stream) }

// unpack returns the output of one process in a decompressed pack, by stream. The result is empty if the pack
// has only other processes.
func unpack(pack []byte, id model.ExecutorID) (map[string][]byte, error) {
	streams := map[string][]byte{}
	processDir := pathInPack(id, "")
	files := tar.NewReader(bytes.NewReader(pack))
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return streams, nil
		}
		if err != nil {
			return nil, err
		}
		stream, ofProcess := strings.CutPrefix(header.Name, processDir)
		if !ofProcess {
			continue
		}
		data, err := io.ReadAll(files)
		if err != nil {
			return nil, err
		}
		streams[stream] = data
	}
}
