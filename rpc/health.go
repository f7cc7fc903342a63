package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionalphapb "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/grpc/status"
)

// healthPollInterval is how often Watch re-evaluates readiness.
const healthPollInterval = time.Second

// standardMethods returns the methods of the health and reflection services, which
// every Server registers.
func standardMethods() map[string]route {
	unary, stream := route{by: byAny}, route{by: byAny, blocking: true}
	return map[string]route{
		healthpb.Health_Check_FullMethodName: unary,
		healthpb.Health_List_FullMethodName:  unary,
		healthpb.Health_Watch_FullMethodName: stream,

		reflectionpb.ServerReflection_ServerReflectionInfo_FullMethodName:      stream,
		reflectionalphapb.ServerReflection_ServerReflectionInfo_FullMethodName: stream,
	}
}

// healthServer implements grpc.health.v1.Health. Unlike gRPC's health.Server, which
// stores a status, it calls ServerConfig.Ready for each request. The server as a
// whole (the empty service name) and all its services share one status.
type healthServer struct {
	healthpb.UnimplementedHealthServer
	server *Server
}

func (h *healthServer) status(ctx context.Context, service string) healthpb.HealthCheckResponse_ServingStatus {
	if _, ok := h.server.grpc.GetServiceInfo()[service]; !ok && service != "" {
		return healthpb.HealthCheckResponse_SERVICE_UNKNOWN
	}
	if ready := h.server.cfg.Ready; ready != nil && !ready(ctx) {
		return healthpb.HealthCheckResponse_NOT_SERVING
	}
	return healthpb.HealthCheckResponse_SERVING
}

// Check returns the current status, or NotFound for an unknown service.
func (h *healthServer) Check(
	ctx context.Context, req *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	current := h.status(ctx, req.GetService())
	if current == healthpb.HealthCheckResponse_SERVICE_UNKNOWN {
		return nil, status.Errorf(codes.NotFound,
			"unknown service %.100q; omit the name to check the whole server", req.GetService())
	}
	return &healthpb.HealthCheckResponse{Status: current}, nil
}

// List returns the status of every registered service.
func (h *healthServer) List(ctx context.Context, _ *healthpb.HealthListRequest) (*healthpb.HealthListResponse, error) {
	current := &healthpb.HealthCheckResponse{Status: h.status(ctx, "")}
	statuses := map[string]*healthpb.HealthCheckResponse{"": current}
	for service := range h.server.grpc.GetServiceInfo() {
		statuses[service] = current
	}
	return &healthpb.HealthListResponse{Statuses: statuses}, nil
}

// Watch sends the current status and then each change, until the client cancels or
// the server stops.
func (h *healthServer) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	ctx := stream.Context()
	ticker := time.NewTicker(healthPollInterval)
	defer ticker.Stop()
	last := healthpb.HealthCheckResponse_UNKNOWN
	for {
		if current := h.status(ctx, req.GetService()); current != last {
			if err := stream.Send(&healthpb.HealthCheckResponse{Status: current}); err != nil {
				return err
			}
			last = current
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}
