package model

import "testing"

func TestProfile_HeapShrinksWithTheCores(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		heapMiB int64
		fixed   bool
		cores   int
		wantMiB int64
	}{
		{8192, false, 4, 8192},
		{8192, false, 3, 6144},
		{8192, true, 1, 8192},
		{2112, false, 1, 1024},
		{576, false, 1, 576},
	} {
		p := Profile{Cores: 4, MinCores: 1, FixedHeap: tc.fixed, MemoryMiB: tc.heapMiB}.WithOverhead(Overhead{BaseMiB: 384})
		if got := p.WithCores(tc.cores); got.HeapMiB() != tc.wantMiB || got.Overhead != p.Overhead || got.Elastic() {
			t.Errorf("%+v with %d cores = %+v, want a fixed size with a heap of %d MiB", p, tc.cores, got, tc.wantMiB)
		}
	}
}

func TestProfile_MergingNeedsNoMoreOverhead(t *testing.T) {
	t.Parallel()
	for fullMiB := int64(384); fullMiB < 4000; fullMiB++ {
		p := Profile{Cores: 4, MinCores: 1, MemoryMiB: 8192, MinOverheadMiB: max(384, fullMiB/4)}.WithOverhead(Overhead{BaseMiB: fullMiB})
		overhead := func(cores ...int) (mib int64) {
			for _, n := range cores {
				mib += p.WithCores(n).Overhead.MiB()
			}
			return mib
		}
		for _, merge := range [][2][]int{{{1, 1}, {2}}, {{2, 1}, {3}}, {{2, 2}, {4}}, {{3, 1}, {4}}, {{3, 2}, {4, 1}}, {{3, 3}, {4, 2}}} {
			if before, after := overhead(merge[0]...), overhead(merge[1]...); after > before {
				t.Fatalf("%+v: executors of %v cores have %d MiB, but those of %v need %d", p, merge[0], before, merge[1], after)
			}
		}
	}
}

func TestProfile_RejectsMinCoresThatDoNotDivideItsCores(t *testing.T) {
	t.Parallel()
	for _, p := range []Profile{
		{Cores: 4, MinCores: -1},
		{Cores: 4, MinCores: 3},
		{Cores: 4, MinCores: 4},
		{Cores: 0, MinCores: 1},
		{Cores: 4, FixedHeap: true},
		{Cores: 4, MinOverheadMiB: 384},
		{Cores: 4, MinCores: 1, MinOverheadMiB: -1},
		{Cores: 4, MinCores: 1, Resources: map[string]int{"gpu": 1}},
	} {
		p.MemoryMiB = 1024
		if p.Validate() == nil {
			t.Errorf("%+v is accepted", p)
		}
	}
}
