package run

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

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

var timeoutSyntax = regexp.MustCompile(`^(?:([\d.]+)d)?(.*?)([\d.]*)$`)

// ParseTimeout parses --timeout: a Go duration that may start with days, and whose last unit
// defaults to seconds. Errors wrap model.ErrInvalid.
func ParseTimeout(s string) (time.Duration, error) {
	m := timeoutSyntax.FindStringSubmatch(strings.ToLower(s))
	if m != nil {
		days, err := time.ParseDuration("0" + m[1] + "h")
		rest, err2 := time.ParseDuration(m[2] + "0" + m[3] + "s")
		if err == nil && err2 == nil {
			return 24*days + rest, nil
		}
	}
	return 0, fmt.Errorf("%w: %q: want seconds or a duration such as 1h30m; "+
		"a percentage of the median is not supported", model.ErrInvalid, s)
}
