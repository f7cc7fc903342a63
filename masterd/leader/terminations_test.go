package leader

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
)

// flushed returns what l logs at shutdown.
func flushed(t *testing.T, l *TerminationLog, level hclog.Level) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	if err := l.Run(ctx, hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true, Level: level})); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestTerminationLog_LogsNewEntriesOnTheLeader(t *testing.T) {
	list := []fsm.Termination{
		{Kind: fsm.TerminatedExecutor, App: "a", Driver: "d", Worker: "w", State: "FAILED", Cause: "app", ExitCode: -1, Signal: 9, Reason: "out of\nmemory"},
		{Kind: fsm.TerminatedAttempt, Driver: "d", Executor: 2, Worker: "w", State: "EXITED", Cause: "clean"},
		{Kind: fsm.TerminatedApp, App: "a", State: "KILLED", ExitCode: 130, Reason: "by ann"},
		{Kind: fsm.TerminatedDriver, Driver: "d", Worker: "w", State: "FINISHED"},
	}
	l, leading := NewTerminationLog(), true
	l.Add(4, list) // during startup
	l.Follow(5, func() bool { return leading })
	l.Add(5, list) // replayed
	l.Add(6, list)
	leading = false
	l.Add(7, list)
	want := `[INFO]  executor terminated: app=a driver=d executor=0 worker=w state=FAILED cause=app signal=9 reason="out of\nmemory" index=6
[INFO]  driver attempt terminated: driver=d attempt=2 worker=w state=EXITED cause=clean exit_code=0 index=6
[INFO]  application terminated: app=a state=KILLED exit_code=130 reason="by ann" index=6
[INFO]  driver terminated: driver=d worker=w state=FINISHED exit_code=0 index=6
`
	if diff := cmp.Diff(want, flushed(t, l, hclog.Info)); diff != "" {
		t.Errorf("log (-want +got):\n%s", diff)
	}
}

func TestTerminationLog_CountsWhatAStalledLogDrops(t *testing.T) {
	l := NewTerminationLog()
	l.Follow(0, func() bool { return true })
	list := make([]fsm.Termination, 1000)
	for index := range uint64(maxQueuedTerminations/len(list) + 2) {
		l.Add(index+1, list)
	}
	if got := flushed(t, l, hclog.Warn); !strings.Contains(got, "dropped=2000") {
		t.Errorf("got %q, want a warning about 2000 terminations", got)
	}
}
