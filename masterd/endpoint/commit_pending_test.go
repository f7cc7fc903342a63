package endpoint

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/security/limit"
)

// Raft is stuck, so that no command leaves the pool.
func TestAwaitRoom_OneUserCannotFillRaftsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, queue := &Committer{Pending: NewPendingPool(nil)}, limit.NewQueue("calls", nil)
		large := &replogv1.Command{Principal: strings.Repeat("x", model.MaxSpecBytes)}
		propose := func(user limit.User) error {
			turn, err := queue.Wait(t.Context(), user, 0)
			if err == nil {
				_, err = c.awaitRoom(limit.WithTurn(t.Context(), turn), large)
			}
			return err
		}
		var err error
		pending := 0
		for ; err == nil && pending < 100; pending++ {
			err = propose("bob")
		}
		if !errors.Is(err, model.ErrOverloaded) || pending > 8 {
			t.Errorf("got %v for command %d, want ErrOverloaded by the eighth", err, pending)
		}
		began := time.Now()
		if err := propose("ann"); err != nil || time.Since(began) > 0 {
			t.Errorf("another user got %v after %s, want room immediately", err, time.Since(began))
		}
	})
}
