package web

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Usage is the cluster's capacity and allocation at one time, without DEAD and LEFT workers.
type Usage struct {
	At                       time.Time
	Cores, CoresUsed         int64
	MemoryMiB, MemoryUsedMiB int64
}

// UsageHistory keeps a day of samples in memory. It is safe for concurrent use.
type UsageHistory struct {
	sample func() Usage

	mu      sync.Mutex
	samples []Usage // oldest first
}

// NewUsageHistory returns an empty history that calls sample to measure the cluster.
func NewUsageHistory(sample func() Usage) *UsageHistory { return &UsageHistory{sample: sample} }

// Run takes samples until ctx is canceled, and then returns nil.
func (u *UsageHistory) Run(ctx context.Context) error {
	tick := time.NewTicker(usageInterval)
	defer tick.Stop()
	for {
		u.add(u.sample())
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (u *UsageHistory) add(s Usage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	// If the wall clock was set back, drop the samples that are now in the future.
	u.samples = append(u.samples[:u.indexAt(s.At)], s)
	u.samples = u.samples[max(0, len(u.samples)-maxUsageSamples):]
}

// indexAt returns the index of the first sample that is not before t.
func (u *UsageHistory) indexAt(t time.Time) int {
	i, _ := slices.BinarySearchFunc(u.samples, t, func(s Usage, t time.Time) int {
		return s.At.Round(0).Compare(t.Round(0)) // Round strips the monotonic reading
	})
	return i
}

// usageChart holds parallel columns for charts.js.
type usageChart struct {
	Seconds       []float64 `json:"seconds"` // Unix time
	Cores         []float64 `json:"cores"`
	CoresUsed     []float64 `json:"cores_used"`
	MemoryMiB     []float64 `json:"memory_mib"`
	MemoryUsedMiB []float64 `json:"memory_used_mib"`
}

// chart averages the samples of the last window into about usagePoints points, and appends the
// present.
func (u *UsageHistory) chart(window time.Duration) usageChart {
	now, step := u.sample(), window/usagePoints
	u.mu.Lock()
	defer u.mu.Unlock()
	var c usageChart
	for rest := u.samples[u.indexAt(now.At.Add(-window)):u.indexAt(now.At)]; len(rest) > 0; {
		n, end := 1, rest[0].At.Truncate(step).Add(step)
		for n < len(rest) && rest[n].At.Before(end) {
			n++
		}
		c.addMean(rest[:n])
		rest = rest[n:]
	}
	c.addMean([]Usage{now})
	return c
}

func (c *usageChart) addMean(samples []Usage) {
	var sum Usage
	for _, s := range samples {
		sum.Cores, sum.CoresUsed = sum.Cores+s.Cores, sum.CoresUsed+s.CoresUsed
		sum.MemoryMiB, sum.MemoryUsedMiB = sum.MemoryMiB+s.MemoryMiB, sum.MemoryUsedMiB+s.MemoryUsedMiB
	}
	mean := func(total int64) float64 { return float64(total*10/int64(len(samples))) / 10 }
	c.Seconds = append(c.Seconds, unixSeconds(samples[0].At))
	c.Cores, c.CoresUsed = append(c.Cores, mean(sum.Cores)), append(c.CoresUsed, mean(sum.CoresUsed))
	c.MemoryMiB, c.MemoryUsedMiB = append(c.MemoryMiB, mean(sum.MemoryMiB)), append(c.MemoryUsedMiB, mean(sum.MemoryUsedMiB))
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

// usageWindows returns the periods that the overview offers, the default first.
func usageWindows() []string { return []string{"15m", "2h", "24h"} }
