//go:build linux

package supervisor

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/test/support/testtier"
)

func frameOf(t testing.TB, message any) []byte {
	t.Helper()
	frame, err := encodeFrame(message)
	if err != nil {
		t.Fatal(err)
	}
	return frame
}

func rawFrame(payload string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(payload))), payload...)
}

func TestReadRequest_Strict(t *testing.T) {
	for _, c := range []struct {
		name  string
		bytes []byte
		bad   bool
	}{
		{"a well-formed request", rawFrame(`{"id":1,"list":{}}`), false},
		{"no body", rawFrame(`{"id":1}`), true},
		{"two bodies", rawFrame(`{"id":1,"list":{},"keep":{"for_ms":1}}`), true},
		{"no id", rawFrame(`{"list":{}}`), true},
		{"an unknown body", rawFrame(`{"id":1,"format_disk":{}}`), true},
		{"an unknown field", rawFrame(`{"id":1,"list":{"x":1}}`), true},
		{"a second object in the frame", rawFrame(`{"id":1,"list":{}}{}`), true},
		{"a wrong type", rawFrame(`{"id":"1","list":{}}`), true},
		{"no object", rawFrame(`null`), true},
		{"an empty frame", rawFrame(``), true},
		{"a truncated frame", rawFrame(`{"id":1,"list":{}}`)[:10], true},
		{"a frame beyond the limit", binary.BigEndian.AppendUint32(nil, MaxFrameBytes+1), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, err := readRequest(bytes.NewReader(c.bytes)); (err != nil) != c.bad {
				t.Errorf("error = %v, want error: %v", err, c.bad)
			}
		})
	}
	if _, err := readRequest(bytes.NewReader(nil)); !errors.Is(err, io.EOF) {
		t.Errorf("at the end of the stream: %v, want %v", err, io.EOF)
	}
}

func TestList_FullPageFitsFrame(t *testing.T) {
	page := &listResponse{More: true}
	for range listPageEntries {
		page.Entries = append(page.Entries, Entry{
			Key: strings.Repeat("k", MaxKeyBytes), State: StateRunning, Killing: true, Stuck: true,
			Proc: Proc{PID: 1 << 22, StartTicks: 1 << 63, BootID: strings.Repeat("b", 36)},
			Exit: &Exit{
				Code: -1, Signal: 64, Time: time.Now(), OOMKilled: true, KillRequested: true, LeaseOver: true,
				CPUMs: 1 << 62, UsedMemoryMiBMs: 1 << 62, MaxRSSMiB: 1 << 62, OOMLimitMiB: 1 << 62, OOMUsedMiB: 1 << 62, TooManyProcesses: 1 << 62,
			},
		})
	}
	frameOf(t, &response{ID: 1 << 63, List: page})
}

func FuzzFrame(f *testing.F) {
	f.Add(frameOf(f, &request{ID: 1, Hello: &helloRequest{Versions: []int{ProtocolVersion}, WorkerID: "w"}}))
	f.Add(frameOf(f, &request{ID: 2, Start: &StartRequest{Key: "a/0", Argv: []string{"true"}}}))
	f.Add(frameOf(f, &response{ID: 3, Error: &Error{ReasonInvalid, "no"}}))
	f.Add(frameOf(f, &response{Event: &Event{Kind: EventExited, Entry: Entry{Key: "a", State: StateExited, Exit: &Exit{}}}}))
	f.Add(rawFrame(`{"id":1,"list":{}}{}`))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := readRequest(bytes.NewReader(b)); err == nil {
			again, err := readRequest(bytes.NewReader(frameOf(t, req)))
			if err != nil {
				t.Fatalf("request failed to round-trip: %v", err)
			}
			diff(t, "request", again, req)
		}
		_, _ = readResponse(bytes.NewReader(b))
		_, _ = decodeExit(b)
	})
}

// stubServer returns an in-process Server whose spawns always fail.
func stubServer(t testing.TB, dir string) *Server {
	t.Helper()
	cfg, err := Config{StateDir: dir, WorkerID: "w"}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	s := newServer(cfg, func(spawnSpec) (int, error) { return 0, unix.EAGAIN })
	s.devNull, err = os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.devNull.Close() })
	return s
}

// No input may make the server panic, hang or leak a connection.
func FuzzServerConnection(f *testing.F) {
	hello := frameOf(f, &request{ID: 1, Hello: &helloRequest{Versions: []int{ProtocolVersion}, WorkerID: "w"}})
	with := func(requests ...*request) []byte {
		all := bytes.Clone(hello)
		for i, r := range requests {
			r.ID = uint64(i + 2)
			all = append(all, frameOf(f, r)...)
		}
		return all
	}
	f.Add(hello)
	f.Add(with(&request{List: &listRequest{}}, &request{Keep: &keepRequest{ForMS: 1}}, &request{Forget: &forgetRequest{Key: "a"}}))
	f.Add(with(&request{Kill: &killRequest{Key: "a", GraceMS: -1}}, &request{Signal: &signalRequest{Key: "a", Signal: 9}}))
	f.Add(with(&request{Shutdown: &shutdownRequest{GraceMS: 1}}, &request{Hello: &helloRequest{}}))
	f.Add(with(&request{Start: &StartRequest{
		Key: "a/0", Argv: []string{"/bin/true"}, Env: []string{EnvWorkerID + "=w", EnvAppID + "=a", EnvExecutorID + "=0"},
		Dir: "/", Stdout: "/no/such/dir/out", Stderr: "/no/such/dir/err",
	}}))
	f.Add(with(&request{Lease: &Lease{TermAt: 1, KillAt: 2}}, &request{Lease: &Lease{TermAt: 2, KillAt: 1}}))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add(append(bytes.Clone(hello), 0xff))
	s := stubServer(f, f.TempDir())
	f.Fuzz(func(t *testing.T, b []byte) {
		if opensFiles(b) {
			return
		}
		server, client := net.Pipe()
		served := make(chan struct{})
		a := newAgentConn(server)
		if !s.admit(a) {
			t.Fatal("connection was not admitted")
		}
		go func() {
			defer close(served)
			s.serveConn(a)
		}()
		drained := make(chan struct{})
		go func() {
			defer close(drained)
			_, _ = io.Copy(io.Discard, client)
		}()
		_, _ = client.Write(b)
		_ = client.Close()
		<-served
		<-drained
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stopAttachTimer()
		if len(s.conns) != 0 || s.agent != nil || len(s.entries) != 0 {
			t.Errorf("leaked %d connections, agent %v, %d entries", len(s.conns), s.agent, len(s.entries))
		}
	})
}

// opensFiles reports whether the input could create real output files. Only the spawn is stubbed.
func opensFiles(b []byte) bool {
	r := bytes.NewReader(b)
	for {
		req, err := readRequest(r)
		if err != nil {
			return false
		}
		if req.Start != nil && !strings.HasPrefix(req.Start.Stdout, "/no/such/dir/") {
			return true
		}
	}
}

func TestAttach_RejectsUnknownVersion(t *testing.T) {
	s := stubServer(t, t.TempDir())
	server, client := net.Pipe()
	served := make(chan struct{})
	go func() {
		defer close(served)
		a := newAgentConn(server)
		s.admit(a)
		s.serveConn(a)
	}()
	_, _ = client.Write(frameOf(t, &request{ID: 1, Hello: &helloRequest{Versions: []int{7, 8}, WorkerID: "w"}}))
	resp, err := readResponse(client)
	if err != nil || resp.Error == nil || resp.Error.Reason != ReasonVersion {
		t.Errorf("response %+v, %v, want %s", resp, err, ReasonVersion)
	}
	_, err = readResponse(client)
	if !errors.Is(err, io.EOF) {
		t.Errorf("after a rejected hello: %v, want %v", err, io.EOF)
	}
	_ = client.Close()
	<-served
}

func TestAdmit_LimitsPendingConnections(t *testing.T) {
	s := stubServer(t, t.TempDir())
	for i := range maxConnsWithoutHello {
		if !s.admit(newAgentConn(nil)) {
			t.Fatalf("connection %d rejected", i)
		}
	}
	if s.admit(newAgentConn(nil)) {
		t.Errorf("connection %d admitted", maxConnsWithoutHello+1)
	}
}

func TestList_Paginates(t *testing.T) {
	testtier.Real(t)
	s := stubServer(t, t.TempDir())
	const count = 2*listPageEntries + 1
	for i := range count {
		key := "a/" + strings.Repeat("x", i%50) + string(rune('a'+i%26)) + strings.Repeat("y", i/50)
		s.entries[key] = loadedEntry(Entry{Key: key, State: StateExited, Exit: &Exit{}})
	}
	want, got := len(s.entries), 0
	for after, more := "", true; more; {
		page := s.list(after)
		for _, e := range page.Entries {
			if e.Key <= after {
				t.Fatalf("%q listed after %q", e.Key, after)
			}
			after = e.Key
		}
		got, more = got+len(page.Entries), page.More
	}
	diff(t, "entries", got, want)
}

func TestProtocolVersion_FollowsStartRequest(t *testing.T) {
	fieldsByVersion := map[int]int{2: 13, 3: 15, 4: 15, 5: 16, 6: 17}
	if got, want := reflect.TypeFor[StartRequest]().NumField(), fieldsByVersion[ProtocolVersion]; got != want {
		t.Errorf("StartRequest has %d fields, but %d in version %d: raise ProtocolVersion", got, want, ProtocolVersion)
	}
}
