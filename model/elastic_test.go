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

func TestProfile_MergingNeedsNoMoreMemory(t *testing.T) {
	t.Parallel()
	for cores := 2; cores <= 6; cores++ {
		for heapMiB := int64(8000); heapMiB < 40_000; heapMiB += 67 {
			p := Profile{Cores: cores, MinCores: 1, MemoryMiB: heapMiB, MinOverheadMiB: max(384, heapMiB/int64(cores)/10)}
			p = p.WithOverhead(Overhead{BaseMiB: heapMiB / 10})
			for a := 1; a < cores; a++ {
				for b := 1; b < cores; b++ {
					merged := p.WithCores(min(a+b, cores)).MemoryMiB
					if a+b > cores {
						merged += p.WithCores(a + b - cores).MemoryMiB
					}
					if before := p.WithCores(a).MemoryMiB + p.WithCores(b).MemoryMiB; merged > before {
						t.Fatalf("%+v: executors of %d and %d cores have %d MiB, and need %d when merged", p, a, b, before, merged)
					}
				}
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
