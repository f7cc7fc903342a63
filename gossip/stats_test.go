//go:build stats

package gossip

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testtier"
)

// A node that stalls for longer than a probe interval suspects healthy peers. They usually
// refute the suspicion in time, but memberlist picks gossip targets at random, so not always.
func TestStatsPool_StalledNodeRarelyCausesFalseFailures(t *testing.T) {
	const (
		runs     = 30
		duration = time.Minute
	)
	// maxShare bounds the share of time for which one healthy node considers another failed.
	// Both measure below 0.000001.
	for period, maxShare := range map[time.Duration]float64{time.Second: 0.0001, 4 * time.Second: 0.005} {
		t.Run(period.String(), func(t *testing.T) {
			var count int
			var total, longest time.Duration
			for seed := range int64(runs) {
				for _, f := range starveNode(t, seed, period, duration) {
					if f.viewer != starvedNode {
						count, total, longest = count+1, total+f.duration, max(longest, f.duration)
					}
				}
			}
			const pairs = (starvedPoolSize - 1) * (starvedPoolSize - 2)
			share := float64(total) / float64(runs*pairs*duration)
			t.Logf("%d false failures in %d runs, longest %s, share of time %.6f", count, runs, longest, share)
			if share > maxShare {
				t.Errorf("healthy nodes were considered failed for %.6f of the time, want at most %v", share, maxShare)
			}
		})
	}
}

// A single heap sample varies by more than 5 %, so this compares medians.
func TestStatsPool_PacketLossLeaksNoMemory(t *testing.T) {
	inLossyPool(t, func(t *testing.T, p *simPool) {
		medianHeap := func() uint64 {
			samples := make([]uint64, 51)
			for i := range samples {
				time.Sleep(7 * time.Second)
				p.takeEvents()
				runtime.GC()
				runtime.GC() // The second cycle empties sync.Pools.
				var m runtime.MemStats
				runtime.ReadMemStats(&m)
				samples[i] = m.HeapAlloc
			}
			slices.Sort(samples)
			return samples[len(samples)/2]
		}
		time.Sleep(time.Hour)
		before := medianHeap()
		time.Sleep(testtier.Scale(3*time.Hour, 23*time.Hour))
		after := medianHeap()
		t.Logf("median live heap: %d bytes after one hour, %d at the end", before, after)
		if after > before+before/20 {
			t.Error("the live heap grew by more than 5 %")
		}
	})
}

// The output is the source of the gossip figures in docs/internals/store-sizes.md.
func TestStatsPool_TrafficPerMember(t *testing.T) {
	const maxBytesPerSecond = 5000
	for _, n := range []int{16, 64} {
		inBubble(t, 1, simNames(n), func(t *testing.T, p *simPool) {
			const window = 2 * time.Minute
			sum := startMetered(p, n)
			time.Sleep(pace(RejoinInterval, n)) // the first joins are more frequent
			datagrams, udp, dials, tcp := sum.datagrams.Load(), sum.datagramBytes.Load(), sum.dials.Load(), sum.streamBytes.Load()
			time.Sleep(window)
			datagrams, udp = sum.datagrams.Load()-datagrams, sum.datagramBytes.Load()-udp
			dials, tcp = sum.dials.Load()-dials, sum.streamBytes.Load()-tcp
			rate := func(total int64) float64 { return float64(total) / float64(n) / window.Seconds() }
			t.Logf("%d members: each sends %.1f datagrams/s, %.0f B/s UDP and %.0f B/s TCP; the member list has %d B per member",
				n, rate(datagrams), rate(udp), rate(tcp), tcp/dials/2/int64(n))
			if got := rate(udp + tcp); got > maxBytesPerSecond {
				t.Errorf("%d members: each sends %.0f B/s, want at most %d", n, got, maxBytesPerSecond)
			}
		})
	}
}
