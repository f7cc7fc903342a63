package rpc

import (
	"context"
	"errors"
	"math/rand"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
)

// backlogged is a listener whose connections reach the server only after a delay.
type backlogged struct {
	net.Listener
	delay    time.Duration
	accepted atomic.Int64
}

func (l *backlogged) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
		time.Sleep(l.delay)
	}
	return conn, err
}

func TestSlowHandshakes_CallsGiveUpButTheHandshakeContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := simnet.New(rand.New(rand.NewSource(1))).Host("m")
		inner, err := host.Listen("127.0.0.1:7070")
		if err != nil {
			t.Fatal(err)
		}
		lis := &backlogged{Listener: inner, delay: 2*DialTimeout + time.Second}
		serve(t, ServerConfig{Listener: lis}, allServices(&fakeServices{}))
		c := dial(t, "127.0.0.1:7070", DialConfig{Dial: host.Dial, SlowHandshakes: true})
		began := time.Now()
		_, callErr := ClusterClient(c).Status(t.Context())
		_, streamErr := OpenDriverSession(t.Context(), c, false)
		if !errors.Is(callErr, model.ErrUnavailable) || !errors.Is(streamErr, model.ErrUnavailable) || time.Since(began) != 2*DialTimeout {
			t.Errorf("got %v and %v after %s, want ErrUnavailable after %s each", callErr, streamErr, time.Since(began), DialTimeout)
		}
		if _, err := ClusterClient(c).Status(t.Context()); err != nil || lis.accepted.Load() != 1 {
			t.Errorf("got %v on connection %d, want success on the first", err, lis.accepted.Load())
		}
	})
}

func TestServer_StopDoesNotWaitForAHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := simnet.New(rand.New(rand.NewSource(1))).Host("m")
		lis, err := host.Listen("127.0.0.1:7070")
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		stopped := make(chan error)
		go func() { stopped <- NewServer(ServerConfig{Listener: lis}, allServices(&fakeServices{})).Run(ctx) }()
		silent, err := host.Dial(t.Context(), "127.0.0.1:7070")
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		if err := <-stopped; err != nil || time.Since(began) > StopGrace {
			t.Errorf("stopped with %v after %s, want nil within %s", err, time.Since(began), StopGrace)
		}
	})
}
