package limit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

// drain takes all that user can get, and returns the refusal.
func drain(p *Pool, user User) (releases []func(), err error) {
	for {
		release, err := p.Take(user, 1)
		if err != nil {
			return releases, err
		}
		releases = append(releases, release)
	}
}

func TestPool_LeavesRoomForOthers(t *testing.T) {
	p := NewPool("streams", 64, nil)
	var got []int
	for _, user := range []User{"a", "b", "c", "d", "e", "f", "g", Operator} {
		held, err := drain(p, user)
		if !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "streams (limit 64)") {
			t.Errorf("%q: got %v, want ErrUnavailable with the limit", user, err)
		}
		got = append(got, len(held))
	}
	if diff := cmp.Diff([]int{28, 14, 7, 4, 2, 1, 0, 8}, got); diff != "" {
		t.Errorf("shares (-want +got):\n%s", diff)
	}
	if held, _ := drain(NewPool("streams", 64, nil), Operator); len(held) != 64 {
		t.Errorf("an operator alone got %d, want 64", len(held))
	}
}

func TestPool_WaitersDelayOnlyTheirUser(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		p := NewPool("requests", 16, nil)
		held, _ := drain(p, "bob")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		results := make(chan string, 2)
		for i := range 2 {
			go func() {
				_, err := p.Wait(ctx, "bob", 1)
				results <- fmt.Sprint(i, err == nil)
			}()
			synctest.Wait()
		}
		release, err := p.Wait(ctx, "ann", 1)
		if err != nil {
			t.Fatal(err)
		}
		release()
		held[0]()
		if first, second := <-results, <-results; first != "0 true" || second != "1 false" {
			t.Errorf("got %q and %q, want the first waiter served and the second refused", first, second)
		}
		if held[1](); p.Held("bob") != len(held)-1 {
			t.Errorf("bob holds %d, want %d", p.Held("bob"), len(held)-1)
		}
	})
}

// peer is a connection with endless input.
type peer struct {
	net.Conn
	host byte
	done chan struct{}
	stop func()
}

func (p peer) Read(b []byte) (int, error) { return len(b), nil }
func (p peer) Close() error               { p.stop(); return nil }
func (p peer) LocalAddr() net.Addr        { return &net.TCPAddr{} }
func (p peer) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, p.host)} }

// rig is the listener under the limited one.
type rig struct {
	net.Listener
	limited net.Listener
	peers   []peer
}

func newRig(p Port) *rig {
	r := &rig{}
	r.limited = Listen(r, p)
	return r
}

func (r *rig) Accept() (net.Conn, error) { return r.peers[len(r.peers)-1], nil }

// connect opens a connection from host and sends bytes on it.
func (r *rig) connect(host byte, bytes int64) *Conn {
	done := make(chan struct{})
	r.peers = append(r.peers, peer{host: host, done: done, stop: sync.OnceFunc(func() { close(done) })})
	nc, _ := r.limited.Accept()
	_, _ = io.CopyN(io.Discard, nc, bytes)
	return ConnOf(nc.LocalAddr())
}

func (r *rig) wantOpen(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	for i, p := range r.peers {
		select {
		case <-p.done:
		default:
			got = append(got, i)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("open connections (-want +got):\n%s", diff)
	}
}

func TestListen_EvictsOldestOfBusiestHost(t *testing.T) {
	for _, p := range []Port{{Conns: 4}, {Conns: 100, Anonymous: 3}} {
		r := newRig(p)
		r.connect(1, 0)
		_ = r.connect(2, 0).Admit("ann")
		for range 8 {
			r.connect(2, 0)
		}
		r.wantOpen(t, 0, 1, 8, 9)
	}
}

func TestListen_BoundsAnonymousBytes(t *testing.T) {
	var names []string
	r := newRig(Port{Name: "REST", Conns: 100, Bytes: 1000, Observe: func(name string, _ error) { names = append(names, name) }})
	admitted := r.connect(1, 900)
	_ = admitted.Admit("ann")
	admitted.Charge(5000)
	r.connect(1, 10)
	for range 3 {
		r.connect(1, 400)
	}
	r.wantOpen(t, 0, 1, 3, 4)
	if diff := cmp.Diff([]string{"anonymous REST bytes"}, names); diff != "" {
		t.Errorf("observed limits (-want +got):\n%s", diff)
	}
}

func TestListen_UserCannotFillPort(t *testing.T) {
	r := newRig(Port{Conns: 8})
	for range 20 {
		_ = r.connect(1, 0).Admit("bob")
	}
	for _, user := range []User{"ann", Operator, Operator, Operator, Operator} {
		if err := r.connect(1, 0).Admit(user); err != nil {
			t.Error(err)
		}
	}
	r.wantOpen(t, 0, 1, 2, 3, 20, 21, 22, 23)
}

func TestListen_ClosesAnonymousAfterTimeout(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		r := newRig(Port{Conns: 8, Timeout: time.Minute})
		r.connect(1, 0)
		_ = r.connect(1, 0).Admit("ann")
		time.Sleep(time.Minute + time.Second)
		r.wantOpen(t, 1)
	})
}

func TestConnState_IdleConnectionIsAnonymous(t *testing.T) {
	r := newRig(Port{Conns: 2})
	for range 4 {
		c := r.connect(1, 0)
		if err := c.Admit("bob"); err != nil {
			t.Fatal(err)
		}
		ConnState(func(net.Conn, http.ConnState) {})(c, http.StateIdle)
	}
	r.wantOpen(t, 2, 3)
}
