package model

import "testing"

func TestJobFootprint_AddsUseAndKeepsPeaks(t *testing.T) {
	driver := Footprint{
		PeakCores: 1, PeakMemoryMiB: 1000, MaxRSSMiB: 1100, MaxRSSAllocatedMiB: 1000, MaxBorrowedMiB: 100,
		CPUMs: 1, UsedMemoryMiBMs: 2, MeasuredCoreMs: 3, MeasuredMemoryMiBMs: 4,
	}
	large := Footprint{
		PeakExecutors: 2, PeakCores: 8, PeakMemoryMiB: 8000, MaxRSSMiB: 2000, MaxRSSAllocatedMiB: 4000,
		CPUMs: 10, UsedMemoryMiBMs: 20, MeasuredCoreMs: 30, MeasuredMemoryMiBMs: 40,
	}
	lost := Footprint{PeakExecutors: 3, PeakCores: 3, PeakMemoryMiB: 3000}
	want := Footprint{
		PeakExecutors: 3, PeakCores: 9, PeakMemoryMiB: 9000, MaxRSSMiB: 2000, MaxRSSAllocatedMiB: 4000, MaxBorrowedMiB: 100,
		CPUMs: 11, UsedMemoryMiBMs: 22, MeasuredCoreMs: 33, MeasuredMemoryMiBMs: 44,
	}
	if got := JobFootprint(driver, large, lost); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
