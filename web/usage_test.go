package web

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/leaktest"
)

func TestUsageHistory_BoundedAndAveraged(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		began := time.Now()
		u := NewUsageHistory(func() Usage {
			return Usage{At: time.Now(), Cores: 8, CoresAllocated: int64(time.Since(began)/usageInterval) % 2 * 8}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Hour+time.Second)
		defer cancel()
		if err := u.Run(ctx); err != nil || len(u.samples) != maxUsageSamples {
			t.Fatalf("got %d samples, error %v; want %d", len(u.samples), err, maxUsageSamples)
		}
		if c := u.chart(24*time.Hour, nil); len(c.Seconds) > usagePoints+2 || c.CoresAllocated[1] != 4 || c.Cores[1] != 8 {
			t.Errorf("a day: got %d points, %v of %v cores; want about %d points, 4 of 8", len(c.Seconds), c.CoresAllocated[1], c.Cores[1], usagePoints)
		}
		if diff := cmp.Diff([]float64{0, 8, 0, 0}, u.chart(15*time.Second, nil).CoresAllocated); diff != "" {
			t.Errorf("three samples and the present (-want +got):\n%s", diff)
		}
	})
}

func TestUsageHistory_ClockSetBack(t *testing.T) {
	u := NewUsageHistory(func() Usage { return Usage{At: time.Unix(120, 0)} })
	for _, at := range []int64{100, 200, 300, 110} {
		u.add(Usage{At: time.Unix(at, 0)})
	}
	if diff := cmp.Diff([]float64{100, 110, 120}, u.chart(time.Minute, nil).Seconds); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// usersFrom returns a sample in which each user uN, for N from first to last, holds N cores.
func usersFrom(at int64, first, last int) Usage {
	held := make(map[model.Tenant]model.Amount)
	for n := first; n <= last; n++ {
		held[model.Tenant{Queue: "etl", User: fmt.Sprintf("u%02d", n)}] = model.Amount{Cores: n, MemoryMiB: 1}
	}
	u := Usage{At: time.Unix(at, 0)}
	u.Attribute(held)
	return u
}

func TestUsageHistory_MergesSmallBands(t *testing.T) {
	u := NewUsageHistory(func() Usage { return usersFrom(120, 20, 21) })
	u.add(usersFrom(100, 1, 10))
	u.add(usersFrom(110, 1, 10))
	if a, b := u.samples[0].users, u.samples[1].users; len(a) != maxBands || &a[0] != &b[0] {
		t.Errorf("got samples %v and %v, want one shared list of %d", a, b, maxBands)
	}
	got := ""
	for _, b := range u.chart(time.Minute, func(u *Usage) []holding { return u.users }).Bands {
		got += fmt.Sprint(b.Name, b.Cores, " ")
	}
	want := "u06[6 6 0] u07[7 7 0] u08[8 8 0] u09[9 9 0] u10[10 10 0] u20[0 0 20] u21[0 0 21] (others)[15 15 0] "
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
