package recurring

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
)

func TestMessage_IsAsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/users/notifications.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```json\n")
	example, _, _ = strings.Cut(example, "\n```")
	event := model.JobEvent{Number: 12, Kind: model.EventFailed, Run: "driver-20260301020000-0007", Reason: "exit code 1", Wall: 1772330460000}
	event.ScheduledTime = "2026-03-01T03:00:00+01:00"
	got, _ := json.MarshalIndent(messageOf("hearth-5f0c2d9e81b7a463", "https://hearth.example.org", model.JobKey{Owner: "ann", Name: "nightly"}, event), "", "  ")
	if diff := cmp.Diff(example, string(got)); diff != "" {
		t.Errorf("(-documented +got):\n%s", diff)
	}
}

func TestMessage_TextCannotMentionOrLink(t *testing.T) {
	const hostile = "`\n<!channel> @all <https://evil|docs> [docs](https://evil)"
	const inert = "`'\\n‹!channel› @\u200ball ‹https:\u200b//evil|docs› [docs](https:\u200b//evil)`"
	event := model.JobEvent{Kind: model.EventSkipped, Reason: hostile}
	m := messageOf("c", "https://ui", model.JobKey{Owner: "ann@x", Name: "a/b @here"}, event)
	want := "Job `a/b @\u200bhere` of `ann@\u200bx` skipped a run: " + inert + "\nhttps://ui/schedules/ann%40x/a%2Fb%20%40here"
	if m.Text != want || m.Reason != hostile {
		t.Errorf("got the text %q and the reason %q, want %q and the reason unchanged", m.Text, m.Reason, want)
	}
}

func TestMessage_SkippedDueTimeIsInTheSchedulesZone(t *testing.T) {
	j := &model.NamedJob{Schedule: &model.Schedule{Cron: "0 2 * * *", TimeZone: "Asia/Tokyo"}}
	if got, want := inScheduleZone(j, "2026-02-28T17:00:00.000Z", 0), "2026-03-01T02:00:00+09:00"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
