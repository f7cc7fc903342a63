package job

import (
	"context"
	"fmt"
	"io"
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

// warnOfStrandedOutput tells the submitter if a terminated Spark job has written output that its driver did not see.
// Spark calls that a success.
func warnOfStrandedOutput(ctx context.Context, c waiter, out io.Writer, p progress) {
	if !p.terminal || !p.spark {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, executorExitWait)
	defer cancel()
	var reasons []api.WhyReason
	complete := false
	for {
		why, err := c.Why(ctx, p.id)
		if err != nil { // the job's result does not depend on this
			break
		}
		reasons = why.Reasons
		ending := slices.ContainsFunc(reasons, func(r api.WhyReason) bool { return r.Code == api.WhyEnding })
		current := model.JobState(why.State).Terminal() // a standby may lag
		complete = current && !ending
		if complete || retry.Sleep(ctx, executorExitPoll) != nil {
			break
		}
	}
	for _, r := range reasons {
		if r.Code == api.WhyStrandedOutput {
			_, _ = fmt.Fprintln(out, "hearth: warning:", r.Text)
		}
	}
	if !complete {
		_, _ = fmt.Fprintf(out, "hearth: not all executors were checked for stranded output; "+
			"see `hearth why %s`\n", p.id)
	}
}
