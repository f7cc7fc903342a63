package recordlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// FrameBytes is the size of a record's header: the payload's length, its
// CRC-32C, and the CRC-32C of those two fields, each 4 bytes big endian. Without
// the header checksum a corrupt length would look like a truncated file.
const FrameBytes = 12

// terminator follows each payload. A torn write leaves zeros up to the end of
// the file, so this non-zero byte marks the last record as completely written.
const terminator = '\n'

var errChecksum = errors.New("checksum mismatch")

// AppendFrame appends a record to b. The payload must have 1 to limit bytes.
func AppendFrame(b, payload []byte, limit int) ([]byte, error) {
	if len(payload) == 0 || len(payload) > limit {
		return nil, fmt.Errorf("record of %d bytes, want 1 to %d", len(payload), limit)
	}
	start := len(b)
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload))) //nolint:gosec // bounded above
	b = binary.BigEndian.AppendUint32(b, checksum(payload))
	b = binary.BigEndian.AppendUint32(b, checksum(b[start:]))
	return append(append(b, payload...), terminator), nil
}

// Decode returns the payload and the encoded size of the first record in b. It
// returns io.ErrUnexpectedEOF for a torn write: the record is truncated, or ends
// in zeros that continue to the end of b. Any other error means corruption.
func Decode(b []byte, limit int) (payload []byte, n int, err error) {
	if len(b) < FrameBytes || allZero(b[FrameBytes:]) {
		return nil, 0, io.ErrUnexpectedEOF
	}
	if checksum(b[:8]) != binary.BigEndian.Uint32(b[8:]) {
		return nil, 0, errChecksum
	}
	size := int(binary.BigEndian.Uint32(b))
	if size <= 0 || size > limit {
		return nil, 0, fmt.Errorf("record of %d bytes, want 1 to %d", size, limit)
	}
	end := FrameBytes + size
	if len(b) <= end {
		return nil, 0, io.ErrUnexpectedEOF
	}
	payload = b[FrameBytes:end]
	intact := checksum(payload) == binary.BigEndian.Uint32(b[4:])
	torn := allZero(b[end:])
	ended := b[end] == terminator || torn // losing only the terminator is harmless
	switch {
	case intact && ended:
		return payload, end + 1, nil
	case torn:
		return nil, 0, io.ErrUnexpectedEOF
	}
	return nil, 0, errChecksum
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }
