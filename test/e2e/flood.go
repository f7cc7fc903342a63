//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

const floodDials = 16 // at a time

// Flood is a set of connections or streams that an attacker holds until Stop or the end of the test.
type Flood struct {
	ctx     context.Context
	cancel  context.CancelFunc
	holders sync.WaitGroup
	open    atomic.Int64
}

func newFlood(t testing.TB) *Flood {
	f := &Flood{}
	f.ctx, f.cancel = context.WithCancel(t.Context())
	t.Cleanup(f.Stop)
	return f
}

// Open returns how many the server has not closed or refused.
func (f *Flood) Open() int { return int(f.open.Load()) }

// Stop closes the rest.
func (f *Flood) Stop() {
	f.cancel()
	f.holders.Wait()
}

// FloodSilent opens n connections to addr that send nothing.
func (a Access) FloodSilent(t testing.TB, addr string, n int) *Flood {
	t.Helper()
	return a.flood(t, addr, n, false, nil)
}

// FloodREST sends n Spark submissions of 1 MiB to addr, without a credential and without their last byte.
func (a Access) FloodREST(t testing.TB, addr string, n int) *Flood {
	t.Helper()
	const size = 1 << 20
	request := fmt.Appendf(nil, "POST /v1/submissions/create HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s",
		addr, size, strings.Repeat(" ", size-1))
	return a.flood(t, addr, n, false, request)
}

// FloodIdleHTTP opens n keep-alive connections to addr that stay idle after a health check.
func (a Access) FloodIdleHTTP(t testing.TB, addr string, n int) *Flood {
	t.Helper()
	return a.flood(t, addr, n, a.TLS != nil, fmt.Appendf(nil, "GET /healthz HTTP/1.1\r\nHost: %s\r\n\r\n", addr))
}

// flood opens n connections to addr, and returns once each has sent payload or has been closed.
func (a Access) flood(t testing.TB, addr string, n int, useTLS bool, payload []byte) *Flood {
	t.Helper()
	f := newFlood(t)
	dial := a.Dialer
	if dial == nil {
		dial = dialTCP
	}
	dials, ctx := errgroup.WithContext(f.ctx)
	dials.SetLimit(floodDials)
	for range n {
		dials.Go(func() error {
			raw, err := dial(ctx, addr)
			if err != nil {
				return err
			}
			_ = raw.(*net.TCPConn).SetLinger(0) // TIME_WAIT would take ports from other tests
			context.AfterFunc(f.ctx, func() { _ = raw.Close() })
			conn := raw
			if useTLS {
				conn = tls.Client(raw, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
			}
			_ = conn.SetDeadline(time.Now().Add(SettleWithin))
			_, _ = conn.Write(payload) // the server may close at any time
			_ = conn.SetDeadline(time.Time{})
			f.open.Add(1)
			f.holders.Go(func() {
				_, _ = io.Copy(io.Discard, conn)
				_ = raw.Close()
				f.open.Add(-1)
			})
			return nil
		})
	}
	if err := dials.Wait(); err != nil {
		t.Fatalf("flood %s: %v", addr, err)
	}
	return f
}

// FloodLogs follows the stderr of a running executor up to n times through the master with the gRPC
// address addr. It stops at the first refusal, which it returns.
func (a Access) FloodLogs(t testing.TB, addr string, ref model.ExecutorRef, n int) (f *Flood, refusal error) {
	t.Helper()
	conn, err := a.Dial(addr, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	f = newFlood(t)
	req := api.LogRequest{Ref: ref, Stream: api.LogStderr, Follow: true}
	for i := 0; i < n && refusal == nil; i++ {
		result := make(chan error, 2)
		begun := sync.OnceFunc(func() { result <- nil }) // stderr starts with a header
		f.open.Add(1)
		f.holders.Go(func() {
			err := rpc.ClusterClient(conn).ReadLog(f.ctx, req, func(api.LogChunk) error { begun(); return nil })
			f.open.Add(-1)
			result <- err
		})
		refusal = <-result
	}
	return f, refusal
}
