package jobwatch

import (
	"context"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// How long and how often to ask for the exits of a terminated driver's executors.
const (
	executorExitWait = 10 * time.Second
	executorExitPoll = 100 * time.Millisecond
)

// AwaitExecutorExits waits for the executors of a terminated Spark driver, because their failed tasks and the files
// that they leave are known only once they have exited. The job's result does not depend on it, so it reports no error.
func AwaitExecutorExits(ctx context.Context, c Waiter, p Progress) {
	if !p.Terminal || !p.spark {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, executorExitWait)
	defer cancel()
	for {
		why, err := c.Why(ctx, p.ID)
		if err != nil {
			return
		}
		ending := slices.ContainsFunc(why.Reasons, func(r api.WhyReason) bool { return r.Code == api.WhyEnding })
		current := model.JobState(why.State).Terminal() // a standby may lag
		complete := current && !ending
		if complete || retry.Sleep(ctx, executorExitPoll) != nil {
			return
		}
	}
}
