//go:build e2e

package security

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	hostileTimeout     = 300 * time.Millisecond // per connection
	hostileConcurrency = 16
	http2Preface       = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	hostileSeed        = 20261130
	oversizedBytes     = 8 << 20
	randomPerLength    = 3
	// hostileMemoryMiB is more than a daemon of a small cluster ever needs.
	hostileMemoryMiB = 512
)

// hostileBytes returns random payloads and malformed messages for each protocol.
func hostileBytes() map[string][]byte {
	rnd := rand.New(rand.NewPCG(hostileSeed, 0))
	random := func(n int) []byte {
		out := make([]byte, n)
		for i := range out {
			out[i] = byte(rnd.Uint32())
		}
		return out
	}
	out := map[string][]byte{
		"nothing": nil,
		"http/1":  []byte("GET /json HTTP/1.1\r\nHost: x\r\n\r\n"), "http garbage": []byte("GET / HTTP/9.9\r\n\x00\x01\r\n\r\n"),
		"long header": []byte("GET / HTTP/1.1\r\nX: " + strings.Repeat("y", 1<<20)),
		"post":        []byte("POST /json HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\nabc"),
		"traversal":   []byte("GET /../../../etc/passwd HTTP/1.1\r\nHost: x\r\n\r\n"),
		"tls hello":   append([]byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, random(508)...),
		"preface":     []byte(http2Preface), "preface and garbage": append([]byte(http2Preface), random(4096)...),
		"huge frame":     append([]byte(http2Preface), 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1),
		"settings flood": append([]byte(http2Preface), []byte(strings.Repeat("\x00\x00\x00\x04\x00\x00\x00\x00\x00", 5000))...),
		"ping flood":     append([]byte(http2Preface), []byte(strings.Repeat("\x00\x00\x08\x06\x00\x00\x00\x00\x0012345678", 5000))...),
		"headers":        append([]byte(http2Preface), append([]byte{0, 0, 16, 1, 5, 0, 0, 0, 1}, random(16)...)...),
		"zeros":          make([]byte, 64<<10),
	}
	// Raft: a type byte, then msgpack. 0xdf, 0xdd and 0xc6 start a map, an array and a byte string,
	// here of length 2^32-1.
	for kind := range 8 {
		for _, body := range [][]byte{
			random(512),
			{0xdf, 0xff, 0xff, 0xff, 0xff},
			{0xdd, 0xff, 0xff, 0xff, 0xff},
			{0xc6, 0xff, 0xff, 0xff, 0xff},
			{0x80},
			{0xc0},
		} {
			out[fmt.Sprintf("raft %d %x", kind, body[:1])] = append([]byte{byte(kind)}, body...)
		}
	}
	// memberlist: a type byte. 6 is push/pull, 9 compressed, 10 encrypted, 244 labeled.
	for _, kind := range []byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 244} {
		head := binary.BigEndian.AppendUint32([]byte{kind}, 0xffffffff)
		out[fmt.Sprintf("memberlist %d length", kind)] = append(head, random(64)...)
		out[fmt.Sprintf("memberlist %d random", kind)] = append([]byte{kind}, random(256)...)
	}
	for _, n := range []int{1, 9, 100, 1400, 64 << 10} {
		for i := range randomPerLength {
			out[fmt.Sprintf("random %d %d", n, i)] = random(n)
		}
	}
	return out
}

// Garbage on any port must not crash a daemon or change the state. The per-package fuzz targets go
// deeper.
func TestHostile_GarbageOnEveryPort(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 2))
	c.SameState(t)
	leader := c.Leader(t)
	view, err := leader.View()
	if err != nil {
		t.Fatal(err)
	}
	var g errgroup.Group
	g.SetLimit(hostileConcurrency)
	started, sent := time.Now(), 0
	payloads := hostileBytes()
	for _, n := range c.Nodes() {
		for _, addr := range []string{n.GRPC, n.Raft, n.Serf, n.HTTP} {
			if addr == "" {
				continue
			}
			for _, data := range payloads {
				sent++
				g.Go(func() error { sendTCP(addr, data); return nil })
				if addr == n.Serf && len(data) <= 1400 {
					sendUDP(t, addr, data)
				}
			}
		}
	}
	_ = g.Wait() // the goroutines return no errors
	t.Logf("%d hostile connections in %s", sent, time.Since(started).Round(time.Millisecond))
	for _, n := range c.Nodes() {
		if !n.Proc.Alive() {
			t.Errorf("%s died", n.Name)
		} else if peak := e2e.PeakMiB(t, n.Proc.PID); peak > hostileMemoryMiB {
			testtier.Timed(t).Errorf("%s needed %d MiB", n.Name, peak)
		}
	}
	c.SameState(t)
	after, err := c.Leader(t).View()
	if err != nil {
		t.Fatal(err)
	}
	// A busy machine can cause an election, and a new leader may change the state.
	if c.Leader(t) != leader || after.Staleness.Term != view.Staleness.Term {
		testtier.Timed(t).Errorf("leadership moved from %s in term %d to %s in term %d",
			view.Staleness.Leader, view.Staleness.Term, after.Staleness.Leader, after.Staleness.Term)
	} else if after.StateHash != view.StateHash {
		t.Errorf("the state changed: %+v, was %+v", after, view)
	}
	for id, pid := range e2e.PIDs(c.AwaitRunning(t, app, 2)) {
		if before[id] != pid {
			t.Errorf("executor %d is process %d, was %d", id, pid, before[id])
		}
	}
}

// sendTCP writes data and discards the response until EOF or the timeout.
func sendTCP(addr string, data []byte) {
	conn, err := net.DialTimeout("tcp", addr, hostileTimeout)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(hostileTimeout))
	_, _ = conn.Write(data)
	_, _ = io.Copy(io.Discard, conn)
}

func sendUDP(t *testing.T, addr string, data []byte) {
	t.Helper()
	conn, err := net.Dial("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_, _ = conn.Write(data)
}

// rawCodec passes bytes through unchanged.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	b, ok := v.([]byte)
	if !ok {
		return nil, fmt.Errorf("cannot send a %T", v)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return fmt.Errorf("cannot receive into a %T", v)
	}
	*b = data.Materialize()
	return nil
}

var _ encoding.CodecV2 = rawCodec{}

func TestHostile_InvalidRPCs(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	c.SameState(t)
	before, err := c.Leader(t).View()
	if err != nil {
		t.Fatal(err)
	}
	var stranger *tls.Config // workers accept only master certificates
	if e2e.Secure() {
		_, stranger = c.Issue(t, tlsconf.RoleMaster, "stranger")
	}
	for _, n := range []*e2e.Node{c.Masters[0], c.Masters[1], c.Masters[2], c.Workers[0]} {
		creds := insecure.NewCredentials()
		if e2e.Secure() {
			creds = credentials.NewTLS(tlsconf.ForHost(stranger, "127.0.0.1"))
		}
		conn, err := grpc.NewClient("passthrough:///"+n.GRPC, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())
		if err != nil {
			t.Fatal(err)
		}
		for _, tc := range []struct {
			method string
			body   []byte
			code   []codes.Code // nil: any error
		}{
			{"/no.such.Service/Method", nil, []codes.Code{codes.Unimplemented}},
			{"/hearth.cluster.v1.Cluster/NoSuchMethod", nil, []codes.Code{codes.Unimplemented}},
			{"/" + strings.Repeat("x", 3000), nil, nil},
			{"/hearth.cluster.v1.Cluster/SubmitJob", []byte("\xff\xff\xff\xff\xff"), nil},
			{"/hearth.cluster.v1.Cluster/SubmitJob", nil, nil},
			{"/hearth.cluster.v1.Cluster/KillJob", nil, nil},
			{"/hearth.cluster.v1.Cluster/SetSettings", nil, nil},
			{"/hearth.cluster.v1.Cluster/SubmitJob", make([]byte, oversizedBytes), nil},
			{"/hearth.cluster.v1.Worker/ReadLog", []byte("\x0a\xff\xff\xff\x7f"), nil},
		} {
			ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
			var reply []byte
			err := conn.Invoke(ctx, tc.method, tc.body, &reply, grpc.ForceCodecV2(rawCodec{}))
			cancel()
			code := status.Code(err)
			if err == nil || errors.Is(err, context.DeadlineExceeded) || code == codes.DeadlineExceeded {
				t.Errorf("%s: %s with %d bytes: %v", n.Name, e2e.Clip(tc.method), len(tc.body), err)
			}
			for _, want := range tc.code {
				if code != want {
					t.Errorf("%s: %s: code %s, want %s", n.Name, e2e.Clip(tc.method), code, want)
				}
			}
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
	c.SameState(t)
	after, err := c.Leader(t).View()
	if err != nil {
		t.Fatal(err)
	}
	if after.StateHash != before.StateHash {
		t.Errorf("the state changed: %+v, was %+v", after, before)
	}
}
