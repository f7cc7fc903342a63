package user

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
)

func TestExpiry_CountsDays(t *testing.T) {
	for left, want := range map[time.Duration]string{720*time.Hour - time.Second: "in 30d", 47 * time.Hour: "in 1d23h"} {
		tok := api.TokenView{Active: true, CreatedAt: "2026-01-01T00:00:00Z", ExpiresAt: "2026-01-03T00:00:00Z", ExpiresIn: left.Milliseconds()}
		if got := expiry(tok); got != want {
			t.Errorf("%s: got %q, want %q", left, got, want)
		}
	}
}
