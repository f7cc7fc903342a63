package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/hearthd/hearth/internal/atomicfile"
)

// maxBytes is the size limit of a state file.
const maxBytes = 64 << 10

// ErrCorrupt means that a file's content does not match its checksum.
var ErrCorrupt = errors.New("file is corrupt (checksum mismatch)")

// Write atomically replaces the file at path with v, in mode 0600. The file is
// on disk when Write returns nil. Calls for one path must not be concurrent.
func Write(path string, v any) error {
	b, err := Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	return atomicfile.Write(path, b, 0o600)
}

// Read decodes the file at path into v. Errors name the path. They wrap
// fs.ErrNotExist for a missing file and [ErrCorrupt] for a corrupt one.
func Read(path string, v any) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if err != nil {
		return err
	}
	if err := Unmarshal(b, v); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// Marshal returns the content of a state file that holds v.
func Marshal(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	b := withChecksum(data)
	if len(b) > maxBytes {
		return nil, fmt.Errorf("%d bytes exceed the limit of %d", len(b), maxBytes)
	}
	return b, nil
}

// Unmarshal verifies the content of a state file and decodes it into v. Unknown
// fields are an error. On [ErrCorrupt], v is unchanged.
func Unmarshal(b []byte, v any) error {
	var file struct {
		Data json.RawMessage `json:"data"`
	}
	if json.Unmarshal(b, &file) != nil || !bytes.Equal(b, withChecksum(file.Data)) {
		return ErrCorrupt
	}
	d := json.NewDecoder(bytes.NewReader(file.Data))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%w; the file is intact, but another version of Hearth wrote it, so run that version", err)
	}
	return nil
}

func withChecksum(data []byte) []byte {
	sum := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
	return fmt.Appendf(nil, `{"crc32c":"%08x","data":%s}`+"\n", sum, data)
}
