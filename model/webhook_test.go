package model

import (
	"errors"
	"strings"
	"testing"
)

func TestParseWebhookURL_ErrorOmitsURL(t *testing.T) {
	if _, err := ParseWebhookURL("https://user:hunter2@chat.example.org:8065/hooks/x?y=1"); err != nil {
		t.Error(err)
	}
	long := Secret("https://h/" + strings.Repeat("hunter2", 300))
	for _, text := range []Secret{"", "hunter2", "h/hunter2", "file:///hunter2", "https://:1/hunter2", "https://h/hunter2 x", "https://h/hunter2\n", long} {
		if _, err := ParseWebhookURL(text); !errors.Is(err, ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.30q: got %v, want ErrInvalid without the URL", text.Reveal(), err)
		}
	}
}

func TestProcessSpec_ValidatesNotifyAndScheduledTime(t *testing.T) {
	if err := errors.Join(ProcessSpec{Notify: "on-call", ScheduledTime: "2026-03-01T02:00:00+01:00"}.validate(false)...); err != nil {
		t.Error(err)
	}
	for _, s := range []ProcessSpec{{Notify: "https://h/hunter2"}, {ScheduledTime: "today"}, {ScheduledTime: "2026-03-01T02:00:00.000Z"}} {
		if err := errors.Join(s.validate(false)...); !errors.Is(err, ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: got %v, want ErrInvalid without the URL", s, err)
		}
	}
}
