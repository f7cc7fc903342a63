package masterd_test

import (
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/test/support/testtier"
)

func awaitHealth(t *testing.T, m *masterd.Master, want healthpb.HealthCheckResponse_ServingStatus) {
	t.Helper()
	conn, err := grpc.NewClient(m.GRPCAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	health := healthpb.NewHealthClient(conn)
	eventually(t, want.String(), func() error {
		got, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{})
		if err == nil && got.GetStatus() != want {
			return fmt.Errorf("got %v", got)
		}
		return err
	})
}

func TestHealth_ServingOnlyWithLeader(t *testing.T) {
	testtier.Real(t)
	waiting := startMaster(t, masterd.Config{BootstrapExpect: 3}) // its two peers never start
	awaitHealth(t, waiting, healthpb.HealthCheckResponse_NOT_SERVING)
	leader := startLeader(t)
	awaitHealth(t, leader, healthpb.HealthCheckResponse_SERVING)
}
