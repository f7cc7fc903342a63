package web

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/leaktest"
)

func TestUsageHistory_BoundedAndAveraged(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		began := time.Now()
		u := NewUsageHistory(func() Usage {
			return Usage{At: time.Now(), Cores: 8, CoresUsed: int64(time.Since(began)/usageInterval) % 2 * 8}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Hour+time.Second)
		defer cancel()
		if err := u.Run(ctx); err != nil || len(u.samples) != maxUsageSamples {
			t.Fatalf("got %d samples, error %v; want %d", len(u.samples), err, maxUsageSamples)
		}
		if c := u.chart(24 * time.Hour); len(c.Seconds) > usagePoints+2 || c.CoresUsed[1] != 4 || c.Cores[1] != 8 {
			t.Errorf("a day: got %d points, %v of %v cores; want about %d points, 4 of 8", len(c.Seconds), c.CoresUsed[1], c.Cores[1], usagePoints)
		}
		if diff := cmp.Diff([]float64{0, 8, 0, 0}, u.chart(15*time.Second).CoresUsed); diff != "" {
			t.Errorf("three samples and the present (-want +got):\n%s", diff)
		}
	})
}

func TestUsageHistory_ClockSetBack(t *testing.T) {
	u := NewUsageHistory(func() Usage { return Usage{At: time.Unix(120, 0)} })
	for _, at := range []int64{100, 200, 300, 110} {
		u.add(Usage{At: time.Unix(at, 0)})
	}
	if diff := cmp.Diff([]float64{100, 110, 120}, u.chart(time.Minute).Seconds); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
