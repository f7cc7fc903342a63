package job

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/model"
)

// processTable lists the executors of a job or the attempts of its driver, after a blank line. title heads the first
// column. It prints nothing if list is empty.
func processTable(w io.Writer, job api.JobView, title string, list []api.ExecutorView) error {
	if len(list) == 0 {
		return nil
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, title, "INDEX", "STATE", "WORKER", "CORES", "MEMORY", "SCRATCH", "PID",
		"PLACED", "ENDED", "EXIT", "SIGNAL", "REASON").
		WideOnly("SCRATCH", "PID", "PLACED", "ENDED", "SIGNAL").
		OmitEmpty("INDEX", "EXIT", "REASON").
		Shorten("WORKER", "REASON")
	for _, e := range list {
		id, index, exitCode := fmt.Sprint(e.ID), "", ""
		if job.Driver != nil && !model.IsDriver(e.Job) { // each application numbers its executors from 0
			id = jobwatch.RefOf(e).String()
		}
		if job.Batch != nil {
			index = strconv.Itoa(e.JobIndex)
		}
		if e.Terminal && e.ExitCode >= 0 {
			exitCode = strconv.Itoa(e.ExitCode)
		}
		cores, memory := usedBy(e)
		t.Row(id, index, e.ShownState(), jobwatch.WorkerCell(w, e), usedOf(cores, strconv.Itoa(e.Cores)),
			usedOf(memory, cmdutil.Size(e.MemoryMiB)), cmdutil.UsedSize(e.Used.DiskMiB), unlessZero(e.PID),
			cmdutil.Time(e.PlacedAt), cmdutil.Time(e.EndedAt), exitCode, unlessZero(e.Signal), e.Reason)
	}
	return t.Flush()
}

func unlessZero(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

// usedBy formats what a process uses now or, after its exit, its mean cores and peak memory. What was not measured is
// empty.
func usedBy(e api.ExecutorView) (cores, memory string) {
	if !e.Terminal {
		return cmdutil.UsedCores(e.Used.Cores), cmdutil.UsedSize(e.Used.MemoryMiB)
	}
	if e.MaxRSSMiB == 0 {
		return "", ""
	}
	placed, placedErr := time.Parse(time.RFC3339, e.PlacedAt)
	ended, endedErr := time.Parse(time.RFC3339, e.EndedAt)
	if elapsedMs := ended.Sub(placed).Milliseconds(); placedErr == nil && endedErr == nil && elapsedMs > 0 {
		cores = cmdutil.UsedCores(new(float64(e.CPUMs) / float64(elapsedMs)))
	}
	return cores, cmdutil.Size(e.MaxRSSMiB)
}

func usedOf(used, allocated string) string {
	if used == "" {
		return allocated
	}
	return used + "/" + allocated
}
