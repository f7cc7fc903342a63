package cmdutil

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// IsLongRunning reports whether job is an active service or supervised driver that is not being killed.
func IsLongRunning(job api.JobView) bool {
	runsForEver := job.Kind == model.KindService || job.Supervise
	return runsForEver && !job.Terminal && !job.Killing
}

// JobsTable prints one row for each job. To make room for the names, it leaves out a USER that all rows have.
func JobsTable(w io.Writer, jobs []api.JobView) error {
	spare, summaryWidth := []string{"APPLICATION", "USER"}, 0
	for _, j := range jobs {
		if j.User != jobs[0].User {
			spare = spare[:1]
		}
		if j.Wait != nil {
			summaryWidth = max(summaryWidth, len(j.Wait.Summary))
		}
	}
	t := NewTable(w, "ID", "NAME", "APPLICATION", "USER", "QUEUE", "KIND", "STATE", "EXIT", "EXECUTORS", "CORES",
		"USED CORES", "MEMORY", "USED MEMORY", "CORE SECONDS", "GIB SECONDS", "AGE", "SUBMITTED", "DUE", "ENDED",
		"ELAPSED", "WAITED", "POSITION", "REASON").
		WideOnly("QUEUE", "KIND", "EXIT", "EXECUTORS", "USED CORES", "MEMORY", "USED MEMORY", "CORE SECONDS",
			"GIB SECONDS", "SUBMITTED", "ENDED", "ELAPSED", "WAITED", "POSITION").
		OmitEmpty("APPLICATION", "CORES", "DUE").
		Spare(spare...).
		Abbreviate("NAME", "USER").
		Shorten("APPLICATION", "REASON").
		Favor("REASON", summaryWidth)
	for _, j := range jobs {
		var executors, cores, memory, exitCode, coreSeconds, gibSeconds, elapsed, waited, position string
		if j.Terminal {
			exitCode, elapsed = model.FormatExitCode(j.ExitCode), SpanMs(j.ElapsedMs)
			coreSeconds, gibSeconds = Seconds(j.CoreMs), Seconds(j.MemoryMiBMs/1024)
		} else {
			executors = formatExecutors(j)
		}
		if !j.Terminal || j.Allocated.Cores > 0 { // processes can outlast their job by the kill grace
			cores, memory = strconv.Itoa(j.Allocated.Cores), Size(j.Allocated.MemoryMiB)
		}
		if j.Wait != nil {
			waited, position = SpanMs(j.Wait.AgeMs), strconv.Itoa(j.Wait.Position)
		}
		t.Row(j.ID, j.Name, j.AppName, j.User, j.Queue, j.Kind, j.ShownState(), exitCode, executors,
			cores, UsedCores(j.Used.Cores), memory, UsedSize(j.Used.MemoryMiB), coreSeconds, gibSeconds,
			Age(j.SubmittedAt), Time(j.SubmittedAt), dueTime(j, IsWide(w)), Time(j.EndedAt), elapsed,
			waited, position, jobReason(j, IsWide(w)))
	}
	return t.Flush()
}

// dueTime returns the time for which a schedule has started a job, in the schedule's zone.
func dueTime(j api.JobView, whole bool) string {
	due, err := time.Parse(time.RFC3339, j.ScheduledTime)
	if err != nil || whole {
		return j.ScheduledTime
	}
	return due.Format("Jan 2 15:04")
}

// jobReason says why a job waits or has failed. With whole, it has the full text, also for a job that has finished.
func jobReason(j api.JobView, whole bool) string {
	switch {
	case j.Wait != nil && whole:
		return j.Wait.Text
	case j.Wait != nil:
		return j.Wait.Summary
	case j.Crashing:
		return cmp.Or(j.Reason, "restarted; see hearth why")
	case j.State == model.JobFinished && !whole:
		return ""
	}
	return j.Reason
}

// formatExecutors formats the counts of a job's executors as RUNNING/LIVE/TARGET.
func formatExecutors(j api.JobView) string {
	target := strconv.Itoa(j.Target)
	if j.Target == model.TargetUnlimited {
		target = "all"
	}
	return fmt.Sprintf("%d/%d/%s", j.Running, j.Live, target)
}

// Age is like Time.String for a time in the past, without the word "ago".
func Age(rfc3339 string) string {
	at, err := time.Parse(time.RFC3339, rfc3339)
	if err != nil {
		return ""
	}
	return largestUnit(max(0, time.Since(at)))
}

// Seconds formats ms as seconds with one decimal, as in core-seconds.
func Seconds(milli int64) string { return fmt.Sprintf("%.1f", float64(milli)/1000) }

// JoinIDs separates job IDs with commas.
func JoinIDs(ids []model.JobID) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = string(id)
	}
	return strings.Join(texts, ", ")
}
