package rpc

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// Served describes a completed call for metrics.
type Served struct {
	// Method is "Service/Method".
	Method string
	// Code is the gRPC status code, such as OK or Unavailable.
	Code string
	Took time.Duration
	// Stream is true for streaming calls, whose duration is not a latency.
	Stream bool
}

func observeUnary(observe func(Served)) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		began := time.Now()
		resp, err := handler(ctx, req)
		observe(Served{Method: methodName(info.FullMethod), Code: status.Code(err).String(), Took: time.Since(began)})
		return resp, err
	}
}

func observeStream(observe func(Served)) grpc.StreamServerInterceptor {
	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		began := time.Now()
		err := handler(srv, ss)
		observe(Served{
			Method: methodName(info.FullMethod), Code: status.Code(err).String(), Took: time.Since(began), Stream: true,
		})
		return err
	}
}

// methodName strips the package from a full method name.
func methodName(full string) string {
	service, method, _ := strings.Cut(strings.TrimPrefix(full, "/"), "/")
	return service[strings.LastIndexByte(service, '.')+1:] + "/" + method
}
