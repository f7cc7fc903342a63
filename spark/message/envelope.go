package message

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/spark/javaser"
)

// Names of RPC endpoints.
const (
	// EndpointVerifier answers CheckExistence in every process that listens.
	EndpointVerifier = "endpoint-verifier"
	EndpointMaster   = "Master"
	// EndpointAppClient receives the master's messages in a driver.
	EndpointAppClient = "AppClient"
	// EndpointScheduler is the driver's endpoint for its executors.
	EndpointScheduler = "CoarseGrainedScheduler"
)

// Address is Spark's RpcAddress. The zero value means that the peer does not listen.
type Address struct {
	// Host is written as Spark writes it, with brackets around an IPv6 address.
	Host string
	Port int
}

// String returns a host:port for net.Dial, or "" for the zero Address.
func (a Address) String() string {
	if a == (Address{}) {
		return ""
	}
	return net.JoinHostPort(strings.Trim(a.Host, "[]"), strconv.Itoa(a.Port))
}

// Envelope is Spark's RequestMessage, the body of a request or one-way frame.
type Envelope struct {
	Sender, Receiver Address
	Endpoint         string
	// Content is a Java object stream.
	Content []byte
}

// ParseEnvelope splits a frame body. Content aliases body.
func ParseEnvelope(body []byte) (Envelope, error) {
	var e Envelope
	var err error
	e.Sender, body, err = cutAddress(body)
	if err != nil {
		return Envelope{}, fmt.Errorf("RPC sender address: %w", err)
	}
	e.Receiver, body, err = cutAddress(body)
	if err != nil {
		return Envelope{}, fmt.Errorf("RPC receiver address: %w", err)
	}
	e.Endpoint, e.Content, err = cutUTF(body)
	if err != nil {
		return Envelope{}, fmt.Errorf("RPC endpoint name: %w", err)
	}
	return e, nil
}

// Marshal returns the frame body. Host and endpoint names are cut off at 65535 bytes.
func (e Envelope) Marshal() []byte {
	b := appendAddress(appendAddress(nil, e.Sender), e.Receiver)
	return append(appendUTF(b, e.Endpoint), e.Content...)
}

var errTruncated = errors.New("truncated")

func cutAddress(b []byte) (Address, []byte, error) {
	switch {
	case len(b) == 0:
		return Address{}, nil, errTruncated
	case b[0] == 0:
		return Address{}, b[1:], nil
	case b[0] != 1:
		return Address{}, nil, fmt.Errorf("starts with %#x: must be 0 or 1", b[0])
	}
	host, b, err := cutUTF(b[1:])
	if err != nil {
		return Address{}, nil, err
	}
	if len(b) < 4 {
		return Address{}, nil, errTruncated
	}
	return Address{host, int(int32(binary.BigEndian.Uint32(b)))}, b[4:], nil
}

func cutUTF(b []byte) (string, []byte, error) {
	if len(b) < 2 {
		return "", nil, errTruncated
	}
	end := 2 + int(binary.BigEndian.Uint16(b))
	if len(b) < end {
		return "", nil, errTruncated
	}
	s, err := javaser.DecodeUTF(b[2:end])
	return s, b[end:], err
}

func appendAddress(b []byte, a Address) []byte {
	if a == (Address{}) {
		return append(b, 0)
	}
	return binary.BigEndian.AppendUint32(appendUTF(append(b, 1), a.Host), uint32(a.Port))
}

func appendUTF(b []byte, s string) []byte {
	utf := javaser.EncodeUTF(s)
	n := min(len(utf), math.MaxUint16)
	return append(binary.BigEndian.AppendUint16(b, uint16(n)), utf[:n]...)
}
