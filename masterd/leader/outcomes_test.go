package leader

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// flushed returns what l logs at shutdown.
func flushed(t *testing.T, l *OutcomeLog, level hclog.Level) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	if err := l.Run(ctx, hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true, Level: level})); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestOutcomeLog_LogsNewEntriesOnTheLeader(t *testing.T) {
	outcome := fsm.Outcome{Terminations: []fsm.Termination{
		{Kind: fsm.TerminatedExecutor, App: "a", Driver: "d", Worker: "w", State: "FAILED", Cause: "app", ExitCode: -1, Signal: 9, Reason: "out of\nmemory"},
		{Kind: fsm.TerminatedAttempt, Driver: "d", Executor: 2, Worker: "w", State: "EXITED", Cause: "clean"},
		{Kind: fsm.TerminatedApp, App: "a", State: "KILLED", ExitCode: 130, Reason: "by ann"},
		{Kind: fsm.TerminatedDriver, Driver: "d", Worker: "w", State: "FINISHED"},
	}}
	l, leading := NewOutcomeLog(), true
	l.Add(4, outcome) // during startup
	l.Follow(5, func() bool { return leading })
	l.Add(5, outcome) // replayed
	l.Add(6, outcome)
	leading = false
	l.Add(7, outcome)
	want := `[INFO]  executor terminated: app=a driver=d executor=0 worker=w state=FAILED cause=app signal=9 reason="out of\nmemory" index=6
[INFO]  driver attempt terminated: driver=d attempt=2 worker=w state=EXITED cause=clean exit_code=0 index=6
[INFO]  application terminated: app=a state=KILLED exit_code=130 reason="by ann" index=6
[INFO]  driver terminated: driver=d worker=w state=FINISHED exit_code=0 index=6
`
	if diff := cmp.Diff(want, flushed(t, l, hclog.Info)); diff != "" {
		t.Errorf("log (-want +got):\n%s", diff)
	}
}

func TestOutcomeLog_CountsWhatAStalledLogDrops(t *testing.T) {
	l := NewOutcomeLog()
	l.Follow(0, func() bool { return true })
	outcome := fsm.Outcome{Terminations: make([]fsm.Termination, 1000)}
	for index := range uint64(maxQueuedTerminations/len(outcome.Terminations) + 2) {
		l.Add(index+1, outcome)
	}
	if got := flushed(t, l, hclog.Warn); !strings.Contains(got, "dropped=2000") {
		t.Errorf("got %q, want a warning about 2000 terminations", got)
	}
}

func TestOutcomeLog_LogsAuditLinesOnAStandby(t *testing.T) {
	line := model.AuditLine{Index: 6, Principal: "ann\n[INFO]", Action: "set secret", Object: "ann/db", Outcome: model.AuditOK}
	outcome := fsm.Outcome{Audit: []model.AuditLine{line}, Terminations: make([]fsm.Termination, 1)}
	l := NewOutcomeLog()
	l.Follow(5, func() bool { return false })
	l.Add(5, outcome) // replayed
	l.Add(6, outcome)
	want := `[INFO]  audit: principal="ann\n[INFO]" action="set secret" outcome=ok object="ann/db" index=6` + "\n"
	if diff := cmp.Diff(want, flushed(t, l, hclog.Info)); diff != "" {
		t.Errorf("log (-want +got):\n%s", diff)
	}
}
