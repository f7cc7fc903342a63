package tasksched

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestKillList_RetriesThroughOutage(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	cl := &cluster{}
	k := newKillList()
	k.timeout, k.retryDelay = 50*time.Millisecond, 10*time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	ran := make(chan struct{})
	go func() {
		defer close(ran)
		k.run(ctx, cl, executortest.App, hclog.NewNullLogger())
	}()
	defer func() {
		cancel()
		<-ran
	}()
	cl.setLeaderless(true)
	k.add(3, reasonTimedOut)
	k.add(5, reasonTimedOut)
	calls := 0
	executortest.Eventually(t, "the request is retried", func() error {
		calls = locked(cl, func() int { return cl.failedKills })
		if calls < 20 {
			return fmt.Errorf("%d calls", calls)
		}
		return nil
	})
	cl.setLeaderless(false)
	executortest.Eventually(t, "the new leader receives the request", func() error {
		killed := locked(cl, func() []model.ExecutorID { return cl.killed })
		if len(killed) == 0 {
			return errors.New("no kill")
		}
		if diff := cmp.Diff([]model.ExecutorID{3, 5}, killed); diff != "" {
			t.Errorf("killed (-want +got):\n%s", diff)
		}
		return nil
	})
	executortest.Eventually(t, "the list is empty", func() error {
		if left, _ := k.pending(); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
}
