package connect

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hearthd/hearth/model"
)

// This file has what the proxy knows of Thrift (doc/specs/thrift-binary-protocol.md in its repository), and how it
// wraps a message for ThriftCalls.java.

const (
	// The first word of a message has the protocol's version and the message's type.
	thriftCall      = 0x80010001
	thriftException = 0x80010003
	// These are types of fields.
	thriftStop   = 0
	thriftString = 11

	maxMethodBytes = 64
	// thriftField holds the message in a ConfigRequest and a ConfigResponse, like MESSAGE_FIELD in Java.
	thriftField = 1999
)

var (
	methodName   = regexp.MustCompile(`^[A-Za-z]+$`)
	errNotThrift = errors.New("the request is not a call in Thrift's binary protocol")
)

// thriftHead is the start of a call: its first word, the length and name of its method, and its sequence number.
type thriftHead struct {
	raw    []byte
	method string
}

// readThriftHead reads less than 100 bytes, so it is safe before authentication.
func readThriftHead(r io.Reader) (thriftHead, error) {
	var start struct{ Word, MethodBytes uint32 }
	var raw bytes.Buffer
	err := binary.Read(io.TeeReader(r, &raw), binary.BigEndian, &start)
	if err != nil || start.Word != thriftCall || start.MethodBytes > maxMethodBytes {
		return thriftHead{}, errNotThrift
	}
	rest := make([]byte, start.MethodBytes+4)
	if _, err := io.ReadFull(r, rest); err != nil || !methodName.Match(rest[:start.MethodBytes]) {
		return thriftHead{}, errNotThrift
	}
	return thriftHead{raw: slices.Concat(raw.Bytes(), rest), method: string(rest[:start.MethodBytes])}, nil
}

// exception returns the response that makes a client raise a TApplicationException with text.
func (h thriftHead) exception(text string) []byte {
	const messageField = 1
	out := binary.BigEndian.AppendUint32(nil, thriftException)
	out = append(out, h.raw[4:]...)
	out = binary.BigEndian.AppendUint16(append(out, thriftString), messageField)
	out = binary.BigEndian.AppendUint32(out, uint32(len(text))) //nolint:gosec // an error's text is short
	return append(append(out, text...), thriftStop)
}

// wrapThrift returns the body of a gRPC call whose only field is message.
func wrapThrift(message []byte) io.Reader {
	start := protowire.AppendTag(make([]byte, prefixBytes), thriftField, protowire.BytesType)
	start = protowire.AppendVarint(start, uint64(len(message)))
	binary.BigEndian.PutUint32(start[1:], uint32(len(start)-prefixBytes+len(message))) //nolint:gosec // maxThriftBytes
	return io.MultiReader(bytes.NewReader(start), bytes.NewReader(message))
}

// unwrapThrift reads a response up to the start of its Thrift message, and returns the size of that.
func unwrapThrift(resp *http.Response) (int64, error) {
	tag := protowire.AppendTag(nil, thriftField, protowire.BytesType)
	start := make([]byte, prefixBytes+len(tag))
	_, err := io.ReadFull(resp.Body, start)
	if errors.Is(err, io.EOF) {
		return 0, refusalOf(resp)
	}
	if err != nil {
		return 0, interrupted(resp.Request, err)
	}
	if !bytes.Equal(start[prefixBytes:], tag) {
		return 0, errOldServer
	}
	size, err := binary.ReadUvarint(byteReader{resp.Body})
	if err != nil {
		return 0, interrupted(resp.Request, err)
	}
	return int64(uint32(size)), nil //nolint:gosec // the length of a gRPC message has 32 bits
}

// errOldServer is for a server that has taken the call for a real ConfigRequest.
var errOldServer = errors.New("your Spark Connect server is from an earlier release of Hearth: " +
	"run `hearth spark connect restart`")

// refusalOf returns the error of a response without a message, whose body has been read.
func refusalOf(resp *http.Response) error {
	get := func(name string) string { return cmp.Or(resp.Header.Get(name), resp.Trailer.Get(name)) }
	text, _ := url.PathUnescape(get("Grpc-Message"))
	text = text[:min(len(text), maxStatusBytes)]
	switch get("Grpc-Status") {
	case strconv.Itoa(int(codes.Unavailable)):
		return fmt.Errorf("%w: %s", model.ErrUnavailable, text)
	case strconv.Itoa(int(codes.FailedPrecondition)):
		return fmt.Errorf("your Spark Connect server cannot serve this call: %s", text)
	}
	return fmt.Errorf("%w (it responded: %s)", errOldServer, text)
}

// byteReader reads no byte too many.
type byteReader struct{ io.Reader }

func (b byteReader) ReadByte() (byte, error) {
	var one [1]byte
	_, err := io.ReadFull(b.Reader, one[:])
	return one[0], err
}
