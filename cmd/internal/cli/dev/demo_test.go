package dev

import (
	"context"
	"fmt"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/demo"
)

func TestDemo_ExitCodes(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, tc := range []struct {
		name string
		ctx  context.Context
		err  error
		want int
	}{
		{"bad arguments", t.Context(), fmt.Errorf("x: %w", demo.ErrUsage), 2},
		{"timeout", t.Context(), context.DeadlineExceeded, 1},
		{"interrupted", cancelled, context.Canceled, 130},
	} {
		if got := cmdutil.ExitCode(demoError(tc.ctx, tc.err)); got != tc.want {
			t.Errorf("%s: got exit code %d, want %d", tc.name, got, tc.want)
		}
	}
	if err := demoError(cancelled, nil); err != nil {
		t.Errorf("success became %v", err)
	}
}

func TestLoginOf_NamesAStandbyIfThereIsOne(t *testing.T) {
	leader, standby := demo.Master{Leader: true, SparkConnect: "a:1"}, demo.Master{SparkConnect: "b:1"}
	for want, masters := range map[string][]demo.Master{"a:1": {leader}, "b:1": {leader, standby}} {
		if got := loginOf(&demo.Cluster{Masters: masters}, "").Connect; got != want {
			t.Errorf("%d masters: got %s, want %s", len(masters), got, want)
		}
	}
}
