package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// packStream is the stream name of a pack.
	packStream = "tar"
	// maxPackedBytes is the size up to which a complete log goes into a pack.
	maxPackedBytes = 16 << 10
	// maxObjectBytes bounds an object, also after decompression.
	maxObjectBytes = 8 << 20
	// maxOffset keeps offsets within objectName.
	maxOffset = 1 << 59
	// shardProcesses is how many consecutive processes of an application share a shard. It bounds the
	// listing that a read or a write causes, however many executors the application has had.
	shardProcesses = 256
)

// object is a parsed name. An object is a chunk, which is a byte range of one stream, or a pack, which
// is a tar file of small, complete logs of one shard. Both are compressed with gzip.
type object struct {
	app         model.AppID
	first, last model.ExecutorID // equal in a chunk
	from, to    int64            // the range of a chunk; in a pack, to is a checksum that identifies a resent one
	final       bool             // the stream ends with this chunk
	wallMs      int64            // when it was written
	size        int64            // compressed
	owner       string           // see nameHash
	worker      string           // see nameHash
	stream      string
}

const shardPattern = `((?:app|driver)-\d{14}-\d+)(?:\.\d{1,7})?`

// shardName matches the result of shardOf.
var shardName = regexp.MustCompile(`^` + shardPattern + `$`)

// shardOf returns the directory of a process: APP for the first shardProcesses, then APP.1, and so on.
func shardOf(app model.AppID, id model.ExecutorID) string {
	if id < shardProcesses {
		return string(app)
	}
	return fmt.Sprintf("%s.%d", app, id/shardProcesses)
}

// shardOfName returns the directory of a name, and whether that is a shard.
func shardOfName(name string) (shard string, ok bool) {
	shard, _, found := strings.Cut(name, "/")
	return shard, found && shardName.MatchString(shard)
}

func (o object) shard() string { return shardOf(o.app, o.first) }

// process returns the writer of a chunk.
func (o object) process() model.ExecutorRef { return model.ExecutorRef{App: o.app, Executor: o.first} }

// objectName matches the result of object.String. Other files in a store are not the archive's.
var objectName = regexp.MustCompile(`^` + shardPattern + `/(\d{1,9})-(\d{1,9})\.(\d{1,18})-(\d{1,18})\.(part|end)\.` +
	`(\d{1,18})\.(\d{1,9})\.([0-9a-f]{16})\.([0-9a-f]{16})\.(stdout|stderr|events|tar)\.gz$`)

func (o object) String() string {
	state := "part"
	if o.final {
		state = "end"
	}
	return fmt.Sprintf("%s/%d-%d.%d-%d.%s.%d.%d.%s.%s.%s.gz",
		o.shard(), o.first, o.last, o.from, o.to, state, o.wallMs, o.size, o.owner, o.worker, o.stream)
}

// parseNames sorts names and returns the distinct objects among them.
func parseNames(names []string) (objects []object) {
	slices.Sort(names)
	for i, name := range names {
		m := objectName.FindStringSubmatch(name)
		if m == nil || i > 0 && name == names[i-1] {
			continue
		}
		number := func(i int) int64 {
			n, _ := strconv.ParseInt(m[i], 10, 64) // the pattern bounds it
			return n
		}
		o := object{
			app: model.AppID(m[1]), first: model.ExecutorID(number(2)), last: model.ExecutorID(number(3)), from: number(4), to: number(5),
			final: m[6] == "end", wallMs: number(7), size: number(8), owner: m[9], worker: m[10], stream: m[11],
		}
		if strings.HasPrefix(name, o.shard()+"/") {
			objects = append(objects, o)
		}
	}
	return objects
}

// nameHash stands for a user or a worker, whose name may not be valid in a file name.
func nameHash(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// reach orders chunks by their end. A final chunk reaches further than another with the same end.
func (o object) reach() int64 {
	if o.final {
		return o.to<<1 + 1
	}
	return o.to << 1
}

// uncovered sorts the chunks of one stream by offset, and removes those that another one contains.
func uncovered(chunks []object) []object {
	slices.SortStableFunc(chunks, func(a, b object) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(b.reach(), a.reach())) })
	kept := chunks[:0]
	for _, c := range chunks {
		if len(kept) == 0 || c.reach() > kept[len(kept)-1].reach() {
			kept = append(kept, c)
		}
	}
	return kept
}

// encoder builds objects. It reuses its compressor, which takes a megabyte. It writes only to memory,
// which cannot fail.
type encoder struct{ zip *gzip.Writer }

// encode turns the pieces of one shard into objects. common has the fields that they share.
func (e *encoder) encode(common object, pieces []wire.LogPiece) (objects []wire.ArchiveObject) {
	var packed bytes.Buffer
	pack, files := common, tar.NewWriter(&packed)
	for _, p := range pieces {
		id, size := p.Ref.Executor, int64(len(p.Data))
		if p.Offset > 0 || !p.Final || size > maxPackedBytes {
			c := common
			c.first, c.last, c.stream, c.from, c.to, c.final = id, id, p.Stream, p.Offset, p.Offset+size, p.Final
			objects = append(objects, e.compress(c, p.Data))
			continue
		}
		if pack.stream == "" {
			pack.stream, pack.first, pack.final = packStream, id, true
		}
		pack.first, pack.last = min(pack.first, id), max(pack.last, id)
		_ = files.WriteHeader(&tar.Header{Name: packedName(id, p.Stream), Size: size, Mode: 0o600})
		_, _ = files.Write(p.Data)
	}
	if pack.stream != "" {
		_ = files.Close()
		pack.to = int64(crc32.ChecksumIEEE(packed.Bytes()))
		objects = append(objects, e.compress(pack, packed.Bytes()))
	}
	return objects
}

func (e *encoder) compress(o object, data []byte) wire.ArchiveObject {
	var out bytes.Buffer
	if e.zip == nil {
		e.zip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed)
	}
	e.zip.Reset(&out)
	_, _ = e.zip.Write(data)
	_ = e.zip.Close()
	o.size = int64(out.Len())
	return wire.ArchiveObject{Name: o.String(), Data: out.Bytes()}
}

// decompress also verifies the checksum.
func decompress(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxObjectBytes))
}

func packedName(id model.ExecutorID, stream string) string { return fmt.Sprintf("%d/%s", id, stream) }

// unpack returns the streams of one process in a decompressed pack.
func unpack(pack []byte, id model.ExecutorID) (map[string][]byte, error) {
	streams, prefix := map[string][]byte{}, packedName(id, "")
	for files := tar.NewReader(bytes.NewReader(pack)); ; {
		switch h, err := files.Next(); {
		case errors.Is(err, io.EOF):
			return streams, nil
		case err != nil:
			return nil, err
		case strings.HasPrefix(h.Name, prefix):
			if streams[h.Name[len(prefix):]], err = io.ReadAll(files); err != nil {
				return nil, err
			}
		}
	}
}
