package membership

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

type mastersFunc func() []gossip.Member

func (f mastersFunc) Members() []gossip.Member { return f() }
func (f mastersFunc) Masters() []gossip.Member { return f() }

func TestRefreshDirectory_SlowRefreshDoesNotUndoALaterOne(t *testing.T) {
	testtier.Real(t)
	var (
		v     *Verifier
		calls atomic.Int32
		later sync.WaitGroup
	)
	members := func() []gossip.Member {
		if calls.Add(1) > 1 {
			return []gossip.Member{{ID: "m1"}}
		}
		// Let a second refresh overtake this one if it can. Virtual time would not advance while that waits
		// for a mutex.
		done := make(chan struct{})
		later.Go(func() { v.RefreshDirectory(); close(done) })
		select {
		case <-done:
		case <-time.After(50 * time.Millisecond):
		}
		return nil
	}
	v = NewVerifier(VerifierDeps{
		Local: &Local{Record: model.Master{ID: "m1"}}, Directory: &Directory{}, View: fsm.New().View, Gossip: mastersFunc(members),
	})
	v.RefreshDirectory()
	later.Wait()
	if _, ok := v.Directory.lookup("m1"); !ok {
		t.Error("the directory lacks the master that the later refresh found")
	}
}
