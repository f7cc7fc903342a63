package client

import (
	"context"
	"errors"
	"math/rand"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
)

func TestReadLog_BlamesTheClusterOnlyForItsSilence(t *testing.T) {
	const limit, size = 30 * time.Second, 3
	for name, tc := range map[string]struct {
		withLimit   func(context.Context, time.Duration) (context.Context, context.CancelFunc)
		hangs       bool
		wantTimeout bool
		wantBlame   bool
	}{
		"a slow reader":         {withLimit: silence.WithLimit},
		"a silent master":       {withLimit: silence.WithLimit, hangs: true, wantTimeout: true, wantBlame: true},
		"the caller's deadline": {withLimit: context.WithTimeout, hangs: true, wantTimeout: true},
	} {
		t.Run(name, func(t *testing.T) {
			leaktest.Bubble(t, func(t *testing.T) {
				fc, requests := newFakeCluster(), make(chan struct{}, 100)
				fc.sim = simnet.New(rand.New(rand.NewSource(1)))
				m := fc.master(t, func(m *fakeMaster) {
					m.readLog = func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) (err error) {
						requests <- struct{}{}
						for offset := req.Offset; offset < size && err == nil; offset++ {
							err = send(api.LogChunk{Offset: offset, Data: []byte("x")})
						}
						if tc.hangs {
							<-ctx.Done()
							return ctx.Err()
						}
						return err
					}
				})
				c := newClient(t, Config{Masters: []string{m.addr}, Dialer: fc.dialer()})
				ctx, cancel := tc.withLimit(t.Context(), limit)
				defer cancel()
				err := c.ReadLog(ctx, api.LogRequest{Stream: api.LogStdout}, func(api.LogChunk) error {
					time.Sleep(10 * limit)
					return nil
				})
				timedOut := errors.Is(err, context.DeadlineExceeded) && errors.Is(err, model.ErrUnavailable)
				if blamed := timedOut && !Responded(err); timedOut != tc.wantTimeout || blamed != tc.wantBlame {
					t.Errorf("got %v, want a timeout: %t, and the cluster to blame: %t", err, tc.wantTimeout, tc.wantBlame)
				}
				whole := err == nil && len(requests) == 1
				if !tc.hangs && !whole {
					t.Errorf("got %v after %d requests, want the log in one", err, len(requests))
				}
			})
		})
	}
}
