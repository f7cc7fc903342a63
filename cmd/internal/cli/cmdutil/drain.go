package cmdutil

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// DefaultDrainDeadline is the default of --deadline.
const DefaultDrainDeadline = time.Hour

// DrainFlags are shared by `hearth worker drain` and `hearth cluster remove`.
type DrainFlags struct {
	deadline time.Duration
	idleOnly bool
	reason   string
}

// Bind registers the flags on fs.
func (f *DrainFlags) Bind(fs *pflag.FlagSet) {
	DurationVar(fs, &f.deadline, "deadline", DefaultDrainDeadline,
		"kill remaining executors after this long; 0 means no deadline")
	fs.BoolVar(&f.idleOnly, "idle-only", false,
		"wait for executors to exit instead of migrating them (no deadline unless --deadline is set)")
	fs.StringVar(&f.reason, "reason", "", "reason to record for the drain")
}

// Terms validates the parsed flags and converts them.
func (f *DrainFlags) Terms(fs *pflag.FlagSet) (model.DrainTerms, error) {
	deadline := f.deadline
	if f.idleOnly && !fs.Changed("deadline") {
		deadline = 0
	}
	tooShort := deadline != 0 && deadline < time.Millisecond
	tooLong := deadline.Milliseconds() > model.MaxDrainMs
	if tooShort || tooLong {
		return model.DrainTerms{}, Usagef("--deadline %s: must be 0 (none), or 1ms to %s",
			model.FormatDuration(deadline), model.FormatMs(model.MaxDrainMs))
	}
	return model.DrainTerms{Reason: f.reason, DeadlineMs: deadline.Milliseconds(), IdleOnly: f.idleOnly}, nil
}
