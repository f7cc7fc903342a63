package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// DescribeExits formats the counts of terminated executors by cause, as in "2 failed, 11 succeeded".
func DescribeExits(counts map[model.Cause]int) string {
	words := map[model.Cause]string{
		model.CauseNone: "unknown", model.CauseClean: "succeeded", model.CauseApp: "failed",
		model.CauseStart: "failed to start", model.CauseInfra: "lost", model.CauseKill: "killed",
		model.CausePreempted: "preempted", CauseReleased: "released",
	}
	var list []string
	for _, cause := range slices.Sorted(maps.Keys(counts)) {
		list = append(list, fmt.Sprintf("%d %s", counts[cause], words[cause]))
	}
	return strings.Join(list, ", ")
}
