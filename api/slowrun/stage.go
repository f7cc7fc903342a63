package slowrun

// Stage is an element of api.LogStages, which StageListener.java writes. It counts only the successful tasks.
type Stage struct {
	ID int `json:"id"`
	// Line is the place in the user's code that has started the stage, such as "etl.py:9". It may be empty.
	Line string `json:"line"`
	// Slots is how many tasks the job could have run concurrently.
	Slots int64 `json:"slots"`
	Tasks int64 `json:"tasks"`
	// BusyMs is the time in which any task ran, so it leaves out the wait for executors.
	BusyMs int64 `json:"busy_ms"`

	// These are sums over all tasks. SpilledBytes is the size in memory of what became SpilledDiskBytes.
	TaskMs           int64 `json:"task_ms"`
	GCMs             int64 `json:"gc_ms"`
	InputBytes       int64 `json:"input_bytes"`
	SpilledBytes     int64 `json:"spilled_bytes"`
	SpilledDiskBytes int64 `json:"spilled_disk_bytes"`

	// These describe the longest task. It is cold if it started before its executor had finished any task.
	LongestMs          int64 `json:"longest_ms"`
	LongestInputBytes  int64 `json:"longest_input_bytes"`
	LongestShuffleRows int64 `json:"longest_shuffle_rows"`
	LongestIsCold      bool  `json:"longest_is_cold"`

	// These are the medians of the other tasks.
	MedianMs          int64 `json:"median_ms"`
	MedianShuffleRows int64 `json:"median_shuffle_rows"`

	// These describe the file scans of Spark SQL. ScanMs is a part of TaskMs, and is 0 unless the format is columnar.
	Files     int64 `json:"files"`
	FileBytes int64 `json:"file_bytes"`
	ScanMs    int64 `json:"scan_ms"`
	// ListedPaths is set for a stage with which Spark lists its input.
	ListedPaths int64 `json:"listed_paths"`

	// ReadsFiles is set if InputBytes are from files, and not from a cache.
	ReadsFiles bool `json:"reads_files"`
	// RunsPython is set if the stage calls Python, and Coalesced if the program has merged its partitions.
	RunsPython bool `json:"runs_python"`
	Coalesced  bool `json:"coalesced"`
}

// idleMs returns how much earlier the stage would have ended if the longest task's work had been spread over all slots.
func (s Stage) idleMs(longestMs int64) int64 {
	balancedMs := s.TaskMs / max(1, s.Slots)
	return max(0, min(longestMs-s.MedianMs, s.BusyMs-balancedMs))
}

// shareOf converts a part of the tasks' time to the same part of elapsedMs.
func (s Stage) shareOf(elapsedMs, taskMs int64) int64 {
	return int64(float64(elapsedMs) * min(1, float64(taskMs)/float64(max(1, s.TaskMs))))
}
