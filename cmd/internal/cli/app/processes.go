package app

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
)

// printUsed compares what the active processes use with their allocation. It prints nothing if there are none.
func printUsed(w io.Writer, used api.UsedView, allocated api.AmountView) {
	if allocated.Cores == 0 {
		return
	}
	_, _ = fmt.Fprintf(w, "used now    %s of %s, %s of %s memory, %s scratch disk\n",
		cmdutil.OrDash(cmdutil.UsedCores(used.Cores)), count(allocated.Cores, "allocated core"),
		cmdutil.OrDash(cmdutil.UsedSize(used.MemoryMiB)), cmdutil.Size(allocated.MemoryMiB),
		cmdutil.OrDash(cmdutil.UsedSize(used.DiskMiB)))
	if used.Note != "" {
		_, _ = fmt.Fprintf(w, "            (%s)\n", safetext.Line(used.Note))
	}
}

// executorsTable lists the executors of a job. In cluster mode their numbers are unique only with the application.
func executorsTable(w io.Writer, job api.JobView) error {
	t := cmdutil.NewTable(w, "EXECUTOR", "INDEX", "STATE", "WORKER", "CORES", "USED", "MEMORY", "USED", "SCRATCH",
		"PID", "EXIT", "SIGNAL", "REASON")
	for _, e := range job.Executors {
		id, index := fmt.Sprint(e.ID), ""
		if job.ClusterDriver != nil {
			id = refOf(e).String()
		}
		if job.Batch != nil {
			index = strconv.Itoa(e.JobIndex)
		}
		cores, memory, disk := usedCells(e)
		t.Row(id, index, e.State, workerCell(e.Worker, e.WorkerName),
			e.Cores, cores, cmdutil.Size(e.MemoryMiB), memory, disk, e.PID, exitCell(e), e.Signal, e.Reason)
	}
	return t.Flush()
}

// attemptsTable lists the attempts of a cluster-mode driver.
func attemptsTable(w io.Writer, attempts []api.ExecutorView) error {
	t := cmdutil.NewTable(w, "ATTEMPT", "STATE", "WORKER", "CORES", "USED", "MEMORY", "USED", "SCRATCH",
		"PID", "EXIT", "SIGNAL", "PLACED", "ENDED", "REASON")
	for _, e := range attempts {
		cores, memory, disk := usedCells(e)
		t.Row(e.ID, e.State, workerCell(e.Worker, e.WorkerName),
			e.Cores, cores, cmdutil.Size(e.MemoryMiB), memory, disk, e.PID, exitCell(e), e.Signal,
			e.PlacedAt, e.EndedAt, e.Reason)
	}
	return t.Flush()
}

// usedCells formats what a process uses now or, after its exit, its mean cores and peak memory. What was not
// measured is empty.
func usedCells(e api.ExecutorView) (cores, memory, disk string) {
	if !e.Terminal {
		return cmdutil.UsedCores(e.Used.Cores), cmdutil.UsedSize(e.Used.MemoryMiB), cmdutil.UsedSize(e.Used.DiskMiB)
	}
	if e.MaxRSSMiB == 0 {
		return "", "", ""
	}
	placed, placedErr := time.Parse(time.RFC3339, e.PlacedAt)
	ended, endedErr := time.Parse(time.RFC3339, e.EndedAt)
	if elapsedMs := ended.Sub(placed).Milliseconds(); placedErr == nil && endedErr == nil && elapsedMs > 0 {
		cores = "mean " + cmdutil.UsedCores(new(float64(e.CPUMs)/float64(elapsedMs)))
	}
	return cores, "peak " + cmdutil.Size(e.MaxRSSMiB), ""
}

func exitCell(e api.ExecutorView) string {
	if e.Terminal && e.ExitCode >= 0 {
		return strconv.Itoa(e.ExitCode)
	}
	return ""
}
