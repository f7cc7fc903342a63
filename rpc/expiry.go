package rpc

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/rpc/auth"
)

// mdExpiresIn is the trailer that carries auth.Caller.ExpiresInMs.
const mdExpiresIn = "hearth-token-expires-in-ms"

// announceExpiry tells the caller of a unary RPC if its token expires soon.
func announceExpiry(ctx context.Context) {
	if ms := auth.CallerOf(ctx).ExpiresInMs; ms > 0 {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(mdExpiresIn, strconv.FormatInt(ms, 10))) // fails if the caller is gone
	}
}

// watchExpiry passes what announceExpiry sends to warn.
func watchExpiry(warn func(left time.Duration)) grpc.UnaryClientInterceptor {
	return func(
		ctx context.Context, name string, req, resp any, cc *grpc.ClientConn, call grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		var trailer metadata.MD
		err := call(ctx, name, req, resp, cc, append([]grpc.CallOption{grpc.Trailer(&trailer)}, opts...)...)
		for _, text := range trailer.Get(mdExpiresIn) {
			if left, err := time.ParseDuration(text + "ms"); err == nil {
				warn(left)
			}
		}
		return err
	}
}
