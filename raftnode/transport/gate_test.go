package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The node's gate counts appends, to tell a redialed one from a fresh one.
func TestDeliver_ShowsNoRequestToAnOpenGateAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans := openSimulated(t)
		trans.SetGate(func(incoming any) error {
			if incoming != nil {
				t.Errorf("the gate has seen %T again", incoming)
			}
			return nil
		})
		recheck := time.NewTicker(gateRecheck)
		defer recheck.Stop()
		go trans.deliver(raft.RPC{Command: &raft.AppendEntriesRequest{LeaderCommitIndex: 9}}, recheck.C)
		time.Sleep(3 * gateRecheck)
		<-trans.Consumer()
		if err := trans.Close(); err != nil {
			t.Error(err)
		}
	})
}
