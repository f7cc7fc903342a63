package diagnose

import (
	"regexp"
	"slices"
	"strings"
)

// StrandedOutput is the cause in the Finding of Stranded.
const StrandedOutput = "wrote output that its driver cannot see"

// Stranded describes a Spark executor that has written output to dir, which is not its driver's dir. The job then
// succeeds without those files.
func Stranded(dir string) Finding {
	const remedy = "write to storage that all hosts share, such as S3, HDFS or NFS"
	return Finding{Cause: StrandedOutput, Remedy: remedy, Quote: dir}
}

// savedOutput matches the message of Hadoop's FileOutputCommitter about a task's files on a local path.
var savedOutput = regexp.MustCompile(`Saved output of task '\w+' to file:(/.*/_temporary/\d+/task_\w+)`)

// SavedOutput returns the local directories in which an executor's last tasks have left files for their driver to
// commit. It returns one for each output, the latest first.
func SavedOutput(stderr string) (tasks []string) {
	const maxOutputs = 8
	seen := map[string]bool{}
	for _, m := range slices.Backward(savedOutput.FindAllStringSubmatch(stderr, -1)) {
		if dir := OutputDir(m[1]); !seen[dir] && len(tasks) < maxOutputs {
			seen[dir], tasks = true, append(tasks, m[1])
		}
	}
	return tasks
}

// OutputDir returns the directory that a job has named as its output, given one that may hold uncommitted files.
func OutputDir(dir string) string {
	dir, _, _ = strings.Cut(dir, "/_temporary/")
	return dir
}
