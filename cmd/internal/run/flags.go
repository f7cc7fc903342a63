package run

import (
	"fmt"
	"strconv"

	"github.com/hearthd/hearth/model"
)

// ParseJobs parses --jobs. Of GNU parallel's forms that are relative to the number of cores, it
// accepts those that mean one task per core, and returns 0 for them. Errors wrap model.ErrInvalid.
func ParseJobs(s string) (int, error) {
	if s == "" || s == "100%" || s == "+0" {
		return 0, nil
	}
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%w: %q: want a number of tasks; +N, -N, N%% and files are not supported",
			model.ErrInvalid, s)
	}
	return int(n), nil
}
