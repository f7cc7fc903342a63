package transport

import (
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/test/support/simnet"
)

func openSimulated(t *testing.T) *Transport {
	t.Helper()
	host := simnet.New(rand.New(rand.NewSource(1))).Host("m1")
	l, err := host.Listen(":1")
	if err != nil {
		t.Fatal(err)
	}
	return New(NewStream(l, host.Dial, "", TLS{}), "m1", ourCluster(), nil, hclog.NewNullLogger())
}

func TestStartElection_BlocksHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := openSimulated(t)
		heartbeat := make(chan struct{})
		outcome := make(chan error, 1)
		go func() { outcome <- trans.StartElection(func() error { return nil }, time.Second) }()
		probe := <-trans.Consumer()
		probe.Respond(&raft.AppendEntriesResponse{}, nil)
		election := <-trans.Consumer()
		if _, ok := election.Command.(*raft.TimeoutNowRequest); !ok {
			t.Fatalf("got %T, want TimeoutNow", election.Command)
		}
		go trans.heartbeat(raft.RPC{}, func(raft.RPC) { close(heartbeat) })
		synctest.Wait()
		select {
		case <-heartbeat:
			t.Error("a heartbeat was handled during TimeoutNow")
		default:
		}
		election.Respond(&raft.TimeoutNowResponse{}, nil)
		if err := <-outcome; err != nil {
			t.Error(err)
		}
		<-heartbeat
		if err := trans.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestStopHeartbeats_RejectsLaterHeartbeats(t *testing.T) {
	trans := openSimulated(t)
	if err := trans.Close(); err != nil {
		t.Fatal(err)
	}
	trans.StopHeartbeats()
	for range 100 {
		trans.heartbeat(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)}, func(raft.RPC) { t.Fatal("a heartbeat was handled after Close") })
	}
}
