package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/hearthd/hearth/model"
)

// Each connection starts with a hello from the dialer and then one from the listener.
// Raft receives the connection only if the listener accepts it.
// The wire format is:
//
//	magic "HRTHRAFT" · version u16 · length u16 · body
//	body: status u8 · cluster id, from, to, reason (each u16 length + bytes) · epoch u64 · epoch id u64
//
// with all integers big-endian. The dialer sends status 0 and no reason.
const (
	helloMagic      = "HRTHRAFT"
	helloVersion    = 1
	helloHeaderSize = len(helloMagic) + 4

	statusAccepted = 0
	statusRejected = 1

	// MaxIDBytes bounds the length of master and cluster ids.
	MaxIDBytes     = 256
	maxReasonBytes = 512
	// maxHelloBody bounds the input read from an unidentified peer.
	maxHelloBody = 1 + 4*2 + 3*MaxIDBytes + maxReasonBytes + 16
)

var (
	errNotHearth    = errors.New("not a hearth master: bad magic")
	errBadHello     = errors.New("malformed hello")
	errNoHello      = errors.New("connection closed before the handshake")
	errHelloVersion = errors.New("unsupported Raft handshake version")
)

// hello identifies one end of a connection.
type hello struct {
	Status  byte
	Cluster model.ClusterIdentity
	From    model.MasterID // the sender
	To      model.MasterID // the intended receiver
	Reason  string         // set if the connection is rejected
}

// append appends the encoded hello to b.
func (h hello) append(b []byte) []byte {
	body := []byte{h.Status}
	for _, field := range []struct {
		text string
		max  int
	}{
		{h.Cluster.ID, MaxIDBytes},
		{string(h.From), MaxIDBytes},
		{string(h.To), MaxIDBytes},
		{h.Reason, maxReasonBytes},
	} {
		text := field.text[:min(len(field.text), field.max)]
		body = binary.BigEndian.AppendUint16(body, uint16(len(text)))
		body = append(body, text...)
	}
	body = binary.BigEndian.AppendUint64(body, h.Cluster.Epoch)
	body = binary.BigEndian.AppendUint64(body, h.Cluster.EpochID)

	b = append(b, helloMagic...)
	b = binary.BigEndian.AppendUint16(b, helloVersion)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...)
}

// readHello reads one hello without buffering, because the following bytes belong to Raft.
func readHello(r io.Reader) (hello, error) {
	var header [helloHeaderSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		if errors.Is(err, io.EOF) {
			return hello{}, fmt.Errorf("read hello: %w: %w", errNoHello, err)
		}
		return hello{}, fmt.Errorf("read hello: %w", err)
	}
	if string(header[:len(helloMagic)]) != helloMagic {
		return hello{}, errNotHearth
	}
	if v := binary.BigEndian.Uint16(header[len(helloMagic):]); v != helloVersion {
		return hello{}, fmt.Errorf("%w: got %d, want %d", errHelloVersion, v, helloVersion)
	}
	size := int(binary.BigEndian.Uint16(header[len(helloMagic)+2:]))
	if size > maxHelloBody {
		return hello{}, fmt.Errorf("%w: body of %d bytes, at most %d", errBadHello, size, maxHelloBody)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, fmt.Errorf("read hello: %w", err)
	}
	return decodeHelloBody(body)
}

func decodeHelloBody(body []byte) (hello, error) {
	if len(body) < 1 {
		return hello{}, errBadHello
	}
	h := hello{Status: body[0]}
	rest := body[1:]
	var ok bool
	var cluster, from, to string
	for _, field := range []struct {
		to  *string
		max int
	}{{&cluster, MaxIDBytes}, {&from, MaxIDBytes}, {&to, MaxIDBytes}, {&h.Reason, maxReasonBytes}} {
		*field.to, rest, ok = cutText(rest, field.max)
		if !ok {
			return hello{}, errBadHello
		}
	}
	if len(rest) != 16 || h.Status > statusRejected {
		return hello{}, errBadHello
	}
	h.Cluster = model.ClusterIdentity{
		ID: cluster, Epoch: binary.BigEndian.Uint64(rest), EpochID: binary.BigEndian.Uint64(rest[8:]),
	}
	h.From, h.To = model.MasterID(from), model.MasterID(to)
	return h, nil
}

// cutText splits a length-prefixed UTF-8 string from the start of b.
func cutText(b []byte, limit int) (text string, rest []byte, ok bool) {
	if len(b) < 2 {
		return "", nil, false
	}
	n := int(binary.BigEndian.Uint16(b))
	b = b[2:]
	if n > limit || n > len(b) || !utf8.Valid(b[:n]) {
		return "", nil, false
	}
	return string(b[:n]), b[n:], true
}

// Identity identifies the local cluster and validates peers. Its methods must be safe for
// concurrent use.
type Identity interface {
	// Current is the identity sent in the handshake; zero before the node has
	// joined a cluster.
	Current() model.ClusterIdentity
	// Check returns an error if the peer must be rejected. Both ends call it for each connection.
	Check(peer model.ClusterIdentity, peerID model.MasterID) error
}
