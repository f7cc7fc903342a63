package logs

import (
	"math"
	"math/bits"
	"slices"

	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
)

// The bound of a search without --tail. The help of `hearth logs` and docs/users/logs.md state it.
const (
	searchProcesses = 2000
	searchBytes     = 1 << 30
)

// listProcesses returns the chosen processes in the order of the output. records are the driver of a job, if it
// has one, and then its applications, oldest first.
func listProcesses(records []jobwatch.Progress, chosen selection) []logsearch.Process {
	var parts []logsearch.Part
	for _, p := range records {
		parts = append(parts, p.Part())
	}
	notChosen := func(p logsearch.Process) bool { return !chosen.includes(p.Ref.Executor) }
	return slices.DeleteFunc(logsearch.List(parts, math.MaxInt), notChosen)
}

// shareOfSearch divides searchBytes among logs, and rounds down to a power of two.
func shareOfSearch(logs int) int64 {
	return searchBytes >> bits.Len(uint(max(logs, 1)-1))
}
