//go:build linux

package proc

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// BackgroundGrace is how long the processes that a command leaves behind may take to exit by themselves. Helpers do so
// when their input ends, such as the tee of `exec > >(tee log)` and the resource tracker of Python's multiprocessing.
const BackgroundGrace = 500 * time.Millisecond

// BackgroundWarning returns the line for the log of a command whose processes are killed after BackgroundGrace. Call
// it while they are alive.
func BackgroundWarning(left []Stat) string {
	const maxNames = 3
	var names []string
	for _, p := range left[:min(len(left), maxNames)] {
		comm, _ := ReadFile(path(p.PID, "comm"))
		name := fmt.Sprintf("%q", strings.TrimSpace(string(comm)))
		if len(comm) > 0 && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	what := "processes"
	if len(names) > 0 {
		what = strings.Join(names, ", ")
	}
	return "WARNING: Hearth: killed " + what + ", which still ran in the background when the command exited; " +
		"run the last step in the foreground, or end the script with `wait`\n"
}
