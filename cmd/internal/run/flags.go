package run

import (
	"fmt"
	"strings"

	"github.com/hearthd/hearth/model"
)

// ParseJobs parses --jobs. Of GNU parallel's forms that are relative to the number of cores, it
// accepts those that mean one task per core, and returns 0 for them. Errors wrap model.ErrInvalid.
func ParseJobs(s string) (int, error) {
	if s == "" || s == "100%" || s == "+0" {
		return 0, nil
	}
	n, err := model.ParseInt(s)
	if err != nil || strings.ContainsAny(s, "+-") {
		return 0, fmt.Errorf("%w: %q: want a number of tasks; +N, -N, N%% and files are not supported",
			model.ErrInvalid, s)
	}
	return n, nil
}
