//go:build linux

package supervisor

import (
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

func startRequest(dir string, n int) *request {
	return &request{ID: uint64(n + 2), Start: &StartRequest{ //nolint:gosec // small
		Key: fmt.Sprintf("a/%d", n), Argv: []string{"/bin/true"}, Dir: dir,
		Env:    []string{EnvWorkerID + "=w", EnvAppID + "=a", EnvExecutorID + "=" + strconv.Itoa(n)},
		Stdout: filepath.Join(dir, fmt.Sprintf("%d.out", n)), Stderr: filepath.Join(dir, fmt.Sprintf("%d.err", n)),
	}}
}

// A slow start blocks neither other starts nor requests about its own key.
func TestStart_Concurrent(t *testing.T) {
	s := stubServer(t, t.TempDir())
	forking, unblock := make(chan struct{}, 2), make(chan struct{})
	s.spawn = func(spawnSpec) (int, error) {
		forking <- struct{}{}
		<-unblock
		return 0, unix.EAGAIN
	}
	server, client := net.Pipe()
	a := newAgentConn(server)
	if !s.admit(a) {
		t.Fatal("not admitted")
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.serveConn(a)
	}()
	ask := func(r *request) {
		t.Helper()
		if _, err := client.Write(frameOf(t, r)); err != nil {
			t.Fatal(err)
		}
	}
	recv := func() *response {
		t.Helper()
		resp, err := readResponse(client)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	ask(&request{ID: 1, Hello: &helloRequest{Versions: []int{ProtocolVersion}, WorkerID: "w"}})
	recv()
	dir := t.TempDir()
	ask(startRequest(dir, 0))
	<-forking
	ask(startRequest(dir, 1)) // read while the first start is still blocked
	ask(&request{ID: 10, Kill: &killRequest{Key: "a/1"}})
	if resp := recv(); resp.ID != 10 || resp.Error != nil {
		t.Errorf("kill of a starting entry: got %+v", resp)
	}
	again := startRequest(dir, 0)
	again.ID = 11
	ask(again)
	if resp := recv(); resp.ID != 11 || ReasonOf(resp.Error) != ReasonDuplicateKey {
		t.Errorf("duplicate start: got %+v", resp)
	}
	close(unblock)
	got := map[uint64]Reason{}
	for range 2 {
		resp := recv()
		got[resp.ID] = ReasonOf(resp.Error)
	}
	diff(t, "failed starts", got, map[uint64]Reason{2: ReasonSpawnFailed, 3: ReasonNotRunning}) // a killed entry is not forked
	if err := client.Close(); err != nil {
		t.Fatal(err)
	}
	<-served
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopAttachTimer()
	if len(s.entries) != 0 || len(s.byID) != 0 {
		t.Errorf("leaked %d entries and %d identities", len(s.entries), len(s.byID))
	}
}
