package bench

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
)

// startDelayProxy forwards TCP connections from a local address to target, and delays the data in each direction. It
// does not limit the bandwidth. stop closes all connections, and waits for that.
func startDelayProxy(ctx context.Context, target string, delay time.Duration) (addr string, stop func(), err error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
			if err != nil {
				_ = near.Close()
				continue
			}
			context.AfterFunc(ctx, func() { _, _ = near.Close(), far.Close() })
			wg.Go(func() { copyDelayed(ctx, far, near, delay) })
			wg.Go(func() { copyDelayed(ctx, near, far, delay) })
		}
	})
	return listener.Addr().String(), func() {
		cancel()
		_ = listener.Close()
		wg.Wait()
	}, nil
}

// copyDelayed copies until from fails, and then closes to.
func copyDelayed(ctx context.Context, to, from net.Conn, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	const maxPackets, maxPacketBytes = 1024, 64 << 10
	inFlight := make(chan packet, maxPackets)
	go func() {
		defer close(inFlight)
		for {
			data := make([]byte, maxPacketBytes)
			n, err := from.Read(data)
			if err != nil {
				return
			}
			inFlight <- packet{data: data[:n], due: time.Now().Add(delay)}
		}
	}()
	for p := range inFlight {
		if retry.Sleep(ctx, time.Until(p.due)) == nil {
			_, _ = to.Write(p.data) // the opposite direction notices a broken connection
		}
	}
	_ = to.Close()
}
