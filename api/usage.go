package api

import (
	"fmt"
	"strings"

	"github.com/hearthd/hearth/model"
)

// MaxUsageJobs bounds the rows of a UsageView by job.
const MaxUsageJobs = 50

// UsageRequest selects a period that ends now, and the columns to group by.
type UsageRequest struct {
	SinceMs int64  // ms since 1970; rounded down to a day in UTC
	User    string // only this user's usage, unless it is empty
	ByUser  bool
	ByQueue bool
	ByDay   bool
	// ByJob lists the MaxUsageJobs jobs that waste the most. It excludes the other columns.
	ByJob bool
	// Page does not apply to ByJob.
	Page
}

// GroupBy sets the columns that are named: user, queue, day or job. Errors wrap ErrInvalid.
func (r *UsageRequest) GroupBy(names []string) error {
	columns := map[string]*bool{"user": &r.ByUser, "queue": &r.ByQueue, "day": &r.ByDay, "job": &r.ByJob}
	valid := len(names) > 0
	for _, name := range names {
		if column := columns[name]; column == nil || *column {
			valid = false
		} else {
			*column = true
		}
	}
	if !valid {
		return fmt.Errorf("%w: by %.64q: must be job, or one or more of user, queue and day, separated by commas",
			model.ErrInvalid, strings.Join(names, ","))
	}
	return r.Validate()
}

// Validate checks that the columns can be combined. Errors wrap ErrInvalid.
func (r UsageRequest) Validate() error {
	otherColumns := r.ByUser || r.ByQueue || r.ByDay
	if r.ByJob && otherColumns {
		return fmt.Errorf("%w: usage by job cannot also be grouped by user, queue or day: group by job alone",
			model.ErrInvalid)
	}
	return nil
}

// UsageView is the output of `hearth usage`. It includes the processes that are still running.
type UsageView struct {
	Version   int        `json:"version"`
	Staleness Staleness  `json:"staleness"`
	Since     string     `json:"since"` // start of the first day
	Rows      []UsageRow `json:"rows"`
	// NextPageToken is as in Page.
	NextPageToken string `json:"next_page_token"`
	// Total also counts the other pages, and the jobs that are left out of Rows.
	Total UsageRow `json:"total"`
	// Ranking is present if the rows are jobs.
	Ranking *UsageRanking `json:"ranking,omitempty"`
}

// UsageRanking says how the jobs of a UsageView were chosen.
type UsageRanking struct {
	// Jobs counts all jobs of the period, of which at most MaxUsageJobs are listed.
	Jobs int `json:"jobs"`
	// GiBPerCore is the idle memory that counts as much as one idle core. It is the ratio that workers offer.
	GiBPerCore float64 `json:"gib_per_core"`
	// HistorySince is set if the history is shorter than the period. Jobs that ended before it are missing.
	HistorySince string `json:"history_since"`
}

// UsageRow is the usage of one group or job. The columns that are not grouped by are empty. A job has a user and
// a queue.
type UsageRow struct {
	Day       string     `json:"day"` // such as 2026-11-30
	User      string     `json:"user"`
	Queue     string     `json:"queue"`
	Job       *UsageJob  `json:"job,omitempty"`
	CoreHours UsageHours `json:"core_hours"`
	GiBHours  UsageHours `json:"gib_hours"`
}

// UsageHours is one resource multiplied by time.
type UsageHours struct {
	Allocated float64 `json:"allocated"`
	// Unmeasured is the part of Allocated whose use is not known, such as that of a lost process.
	Unmeasured float64 `json:"unmeasured"`
	// Used is what was used of the rest, and UsedPercent is its share of the rest. Both are absent if nothing was
	// measured.
	Used        *float64 `json:"used,omitempty"`
	UsedPercent *float64 `json:"used_percent,omitempty"`
}

// UsageHoursOf converts u to core-hours and GiB-hours.
func UsageHoursOf(u model.UsageSums) (cores, gib UsageHours) {
	const hourMs = 3600 * 1000
	return usageHours(u.CoreMs, u.MeasuredCoreMs, u.CPUMs, hourMs),
		usageHours(u.MemoryMiBMs, u.MeasuredMemoryMiBMs, u.UsedMemoryMiBMs, 1024*hourMs)
}

func usageHours(allocated, measured, used int64, unit float64) UsageHours {
	h := UsageHours{Allocated: float64(allocated) / unit, Unmeasured: float64(max(0, allocated-measured)) / unit}
	if measured > 0 {
		h.Used, h.UsedPercent = new(float64(used)/unit), new(100*float64(used)/float64(measured))
	}
	return h
}

// UsageJob is an application on its own, or a cluster-mode driver with its applications.
type UsageJob struct {
	ID    model.JobID `json:"id"` // or the driver's ID
	Name  string      `json:"name"`
	State string      `json:"state"`
	// WasteCoreHours orders the jobs. It is the larger of the idle core-hours and the idle GiB-hours divided by
	// UsageRanking.GiBPerCore. Wastes names that resource, ResourceCores or ResourceMemory, if it is above 0.
	WasteCoreHours *float64 `json:"waste_core_hours,omitempty"`
	Wastes         string   `json:"wastes"`
	// PeakMemoryMiB is the most memory that one process used, and PeakAllocatedMiB is that process's allocation.
	// They describe the executors, unless the driver was allocated more GiB-hours.
	PeakMemoryMiB    *int64 `json:"peak_memory_mib,omitempty"`
	PeakAllocatedMiB *int64 `json:"peak_allocated_mib,omitempty"`
}

// FootprintView is a model.Footprint.
type FootprintView struct {
	PeakExecutors       int   `json:"peak_executors"`
	PeakCores           int   `json:"peak_cores"`
	PeakMemoryMiB       int64 `json:"peak_memory_mib"`
	CPUMs               int64 `json:"cpu_ms"`
	UsedMemoryMiBMs     int64 `json:"used_memory_mib_ms"`
	MeasuredCoreMs      int64 `json:"measured_core_ms"`
	MeasuredMemoryMiBMs int64 `json:"measured_memory_mib_ms"`
	MaxRSSMiB           int64 `json:"max_rss_mib"`
	MaxRSSAllocatedMiB  int64 `json:"max_rss_allocated_mib"`
	MaxBorrowedMiB      int64 `json:"max_borrowed_mib"`
}

// Hours compares what was used with the whole allocation, which is the CoreMs and MemoryMiBMs of the same view.
func (f FootprintView) Hours(coreMs, memoryMiBMs int64) (cores, gib UsageHours) {
	return UsageHoursOf(model.Footprint(f).Sums(coreMs, memoryMiBMs))
}

// UnmeasuredPercent returns the larger share of the row's two allocations whose use is not known.
func (r UsageRow) UnmeasuredPercent() int {
	share := 0.0
	for _, hours := range []UsageHours{r.CoreHours, r.GiBHours} {
		if hours.Allocated > 0 {
			share = max(share, hours.Unmeasured/hours.Allocated)
		}
	}
	return int(100*share + 0.5)
}
