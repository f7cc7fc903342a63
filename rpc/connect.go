package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
)

// slowHandshakeOptions returns the options for DialConfig.SlowHandshakes. They apply DialTimeout to the TCP
// connection and to each call's wait, in place of gRPC's one limit for the whole connection attempt.
func slowHandshakeOptions(addr string, dial DialFunc) []grpc.DialOption {
	unary := func(
		ctx context.Context, name string, req, resp any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		if err := awaitHandshake(ctx, cc, addr); err != nil {
			return err
		}
		return invoke(ctx, name, req, resp, cc, opts...)
	}
	stream := func(
		ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, name string, open grpc.Streamer,
		opts ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		if err := awaitHandshake(ctx, cc, addr); err != nil {
			return nil, err
		}
		return open(ctx, desc, cc, name, opts...)
	}
	return []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			timeout := time.AfterFunc(DialTimeout, func() {
				runtime.Gosched() // in a busy process, the dial may have succeeded and be waiting for the CPU
				cancel()
			})
			defer timeout.Stop()
			conn, err := dial(ctx, addr)
			if errors.Is(err, context.Canceled) {
				err = fmt.Errorf("dial %s: no response within %s", addr, DialTimeout)
			}
			return conn, err
		}),
		grpc.WithChainUnaryInterceptor(unary),
		grpc.WithChainStreamInterceptor(stream),
	}
}

// awaitHandshake waits until cc's connection attempt has succeeded or failed, or until ctx is done. It returns an
// error only if none of these happens within DialTimeout, because gRPC reports the others.
func awaitHandshake(ctx context.Context, cc *grpc.ClientConn, addr string) error {
	if cc.GetState() == connectivity.Ready {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	for ctx.Err() == nil {
		state := cc.GetState()
		switch {
		case state == connectivity.Idle:
			cc.Connect()
		case state != connectivity.Connecting:
			return nil
		}
		if !cc.WaitForStateChange(limited, state) && ctx.Err() == nil {
			return status.Errorf(codes.Unavailable, "no connection to %s within %s", addr, DialTimeout)
		}
	}
	return nil
}
