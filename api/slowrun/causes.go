package slowrun

import (
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// The codes of the causes.
const (
	Skew       api.WhyCode = "SKEW"
	Unsplit    api.WhyCode = "UNSPLITTABLE_INPUT"
	SmallFiles api.WhyCode = "SMALL_FILES"
	Spill      api.WhyCode = "SPILL"
	GC         api.WhyCode = "GARBAGE_COLLECTION"
)

const (
	mib = 1 << 20

	// A cause gets a note if it has cost at least minCostMs, and at least 1/minCostDivisor of the run.
	minCostMs      = 10_000
	minCostDivisor = 10

	// A skewed task has at least minSkewRows, and skewFactor times the median's rows and duration.
	skewFactor  = 3
	minSkewRows = 1000

	// Spark does not split less than spark.sql.files.openCostInBytes, which is 4 MiB. Above that, it gives each slot
	// an equal share, so a task that reads unsplitFactor times its share has met something that cannot be split.
	minUnsplitBytes = 5 * mib
	unsplitFactor   = 1.5

	// Many small files are at least minFiles, with a mean size of at most maxSmallFileBytes.
	minFiles          = 200
	maxSmallFileBytes = mib
	// Spark does not time the opening of files. So that is taken to be the time that reading at readBytesPerMs
	// leaves unexplained. More than maxOpenMs for each file is too slow even for an object store, and is other work.
	readBytesPerMs = 10 * mib / 1000
	maxOpenMs      = 250

	// Spark does not time spills either. These are the speeds at which a task serializes and restores its data, and
	// at which it writes the compressed data and reads it back. The rest of the task is at least half of its time.
	spillBytesPerMs     = 500 * mib / 1000
	spillDiskBytesPerMs = 100 * mib / 1000
)

// cause is something that has made a stage slow.
type cause struct {
	code   api.WhyCode
	costMs int64 // how much longer the stage took; 0 if the cause is absent
	name   string
	facts  string
	remedy string
}

// matters reports whether a cause is worth a note in a run of runMs.
func (c cause) matters(runMs int64) bool {
	return c.costMs >= minCostMs && c.costMs >= runMs/minCostDivisor
}

// causesOf returns each cause with its cost in a stage.
func causesOf(s Stage) []cause {
	skewed, unsplit := skew(s), unsplitInput(s)
	// A task with too much data also spills and collects garbage, and more memory would be the wrong remedy for that.
	// So the other causes share only the time that is left.
	restMs := s.BusyMs - max(skewed.costMs, unsplit.costMs)
	small := s
	if unsplit.costMs > 0 { // the time for the one large file says nothing about the others
		small.Files--
		small.FileBytes = max(0, s.FileBytes-s.LongestInputBytes)
		small.ScanMs = max(0, s.ScanMs-s.LongestMs)
		small.TaskMs -= s.LongestMs
	}
	smallMs := s.shareOf(restMs, small.TaskMs)
	return []cause{skewed, unsplit, listing(s), smallFiles(small, smallMs), spill(s, restMs), garbage(s, restMs)}
}

func skew(s Stage) cause {
	hasMoreRows := s.LongestShuffleRows >= max(minSkewRows, skewFactor*s.MedianShuffleRows)
	if s.Tasks < 2 || !hasMoreRows || s.LongestMs < skewFactor*s.MedianMs {
		return cause{}
	}
	longestMs := s.LongestMs
	if s.LongestIsCold { // it also loaded classes and started Python, so count only the time that its rows explain
		rowsRatio := float64(s.LongestShuffleRows) / float64(max(1, s.MedianShuffleRows))
		longestMs = int64(min(float64(longestMs), rowsRatio*float64(s.MedianMs)))
	}
	return cause{
		code: Skew, costMs: s.idleMs(longestMs), name: "skew",
		facts: fmt.Sprintf("one of %d tasks took %s for %d rows, against a median of %s for %s",
			s.Tasks, span(s.LongestMs), s.LongestShuffleRows,
			span(s.MedianMs), model.Plural(s.MedianShuffleRows, "row")),
		remedy: "A few keys have most of the rows, so filter them out (often null), add a random salt to the key, " +
			"or `broadcast()` the smaller side of a join",
	}
}

func unsplitInput(s Stage) cause {
	share := float64(s.InputBytes) / float64(max(1, s.Slots))
	readsTooMuch := s.LongestInputBytes >= minUnsplitBytes && float64(s.LongestInputBytes) >= unsplitFactor*share
	if !readsTooMuch || !s.ReadsFiles || s.Coalesced {
		return cause{}
	}
	return cause{
		code: Unsplit, costMs: s.idleMs(s.LongestMs), name: "an input that cannot be split",
		facts: fmt.Sprintf("one task read %s of the %s alone, and took %s",
			size(s.LongestInputBytes), size(s.InputBytes), span(s.LongestMs)),
		remedy: "Spark cannot split a gzip file, a multi-line CSV or JSON file, or a row group of Parquet, " +
			"so store the data in several files or uncompressed, or call `repartition()` right after reading it",
	}
}

const compactFiles = "Compact the input into files of about 128 MiB, for example with `repartition()` before the " +
	"write that creates it"

func listing(s Stage) cause {
	if s.ListedPaths < minFiles {
		return cause{}
	}
	return cause{
		code: SmallFiles, costMs: s.BusyMs, name: "listing many files",
		facts:  fmt.Sprintf("Spark listed %d files or directories before it could read them", s.ListedPaths),
		remedy: compactFiles + ", and read their directory instead of a glob",
	}
}

func smallFiles(s Stage, elapsedMs int64) cause {
	if s.Files < minFiles || s.FileBytes/s.Files > maxSmallFileBytes {
		return cause{}
	}
	readMs := s.ScanMs
	if readMs == 0 && !s.RunsPython { // a UDF could explain any duration
		readMs = s.TaskMs - s.GCMs
	}
	openMs := readMs - s.FileBytes/readBytesPerMs
	if openMs/s.Files > maxOpenMs {
		return cause{}
	}
	return cause{
		code: SmallFiles, costMs: s.shareOf(elapsedMs, openMs), name: "many small files",
		facts:  fmt.Sprintf("it read %d files of %s on average", s.Files, size(s.FileBytes/s.Files)),
		remedy: compactFiles,
	}
}

func spill(s Stage, elapsedMs int64) cause {
	spillMs := min(s.SpilledBytes/spillBytesPerMs+s.SpilledDiskBytes/spillDiskBytesPerMs, s.TaskMs/2)
	return cause{
		code: Spill, costMs: s.shareOf(elapsedMs, spillMs), name: "spill to disk",
		facts: fmt.Sprintf("its %s spilled %s from memory, which took %s on disk",
			model.Plural(s.Tasks, "task"), size(s.SpilledBytes), size(s.SpilledDiskBytes)),
		remedy: "Use more partitions, with spark.sql.shuffle.partitions or `repartition()`, " +
			"or raise spark.executor.memory",
	}
}

func garbage(s Stage, elapsedMs int64) cause {
	return cause{
		code: GC, costMs: s.shareOf(elapsedMs, s.GCMs), name: "garbage collection",
		facts:  fmt.Sprintf("it paused the tasks for %d %% of their time", s.shareOf(100, s.GCMs)),
		remedy: "Raise spark.executor.memory, or cache less data",
	}
}

// span formats a duration with tenths of a second only if it is short.
func span(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case d >= 10*time.Second:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(100 * time.Millisecond)
	}
	return model.FormatDuration(d)
}

func size(bytes int64) string {
	switch {
	case bytes >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	case bytes >= mib:
		return fmt.Sprintf("%d MiB", bytes/mib)
	case bytes >= 1<<10:
		return fmt.Sprintf("%d KiB", bytes>>10)
	}
	return model.Plural(bytes, "byte")
}
