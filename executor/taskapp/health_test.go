package taskapp

import (
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestHealth_RequiresExecutorSecretAndLeaderSession(t *testing.T) {
	testtier.Real(t)
	r := start(t, nil)
	conn, err := grpc.NewClient(r.address(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	health := healthpb.NewHealthClient(conn)
	check := func(secret model.Secret) (*healthpb.HealthCheckResponse, error) {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "hearth-executor", fmt.Sprintf("%s/0", executortest.App), "hearth-executor-secret", secret.Reveal())
		return health.Check(ctx, &healthpb.HealthCheckRequest{})
	}
	await := func(want healthpb.HealthCheckResponse_ServingStatus) {
		executortest.Eventually(t, want.String(), func() error {
			got, err := check(executortest.Secret(0))
			if err == nil && got.GetStatus() != want {
				return fmt.Errorf("got %v", got)
			}
			return err
		})
	}
	r.cluster.place(0, 1)
	await(healthpb.HealthCheckResponse_SERVING)
	if _, err := check(executortest.Secret(1)); status.Code(err) != codes.Unauthenticated {
		t.Errorf("wrong secret: got %v, want Unauthenticated", err)
	}
	r.cluster.stopLeader()
	await(healthpb.HealthCheckResponse_NOT_SERVING)
}
