package comet

import (
	"fmt"
	"maps"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// Property has a job's Mode.
const Property = "spark.hearth.accelerator"

// Mode says whether a job runs with Comet.
type Mode string

// The values of Property.
const (
	Off      Mode = "none"
	Required Mode = "comet"
	// Optional is what an operator's default becomes. The job runs without Comet where Comet cannot work.
	Optional Mode = "comet-if-possible"
)

// ParseMode returns the mode in props. The error wraps model.ErrInvalid, and comes with Off.
func ParseMode(props map[string]string) (Mode, error) {
	switch mode := Mode(strings.ToLower(strings.TrimSpace(props[Property]))); mode {
	case "", Off:
		return Off, nil
	case Required, Optional:
		return mode, nil
	}
	return Off, fmt.Errorf("%w: --accelerator (%s) is %.64q: must be %s or %s",
		model.ErrInvalid, Property, props[Property], Required, Off)
}

// ModeOf is ParseMode for properties that have been validated.
func ModeOf(props map[string]string) Mode {
	mode, _ := ParseMode(props)
	return mode
}

// AsDefault returns an operator's properties with Optional in place of Required. It does not modify defaults.
func AsDefault(defaults map[string]string) map[string]string {
	if ModeOf(defaults) != Required {
		return defaults
	}
	defaults = maps.Clone(defaults)
	defaults[Property] = string(Optional)
	return defaults
}

// Conflict returns why a driver with these properties must not get Comet's files, or "". Comet.java has the
// conflicts that a program can also cause in its code.
func Conflict(props map[string]string) (reason string) {
	ownSetup := props["spark.plugins"] + props["spark.plugins.defaultList"] + props["spark.sql.extensions"]
	switch {
	case sparkconf.IsStock(props):
		return sparkconf.StockVar + " is true"
	case strings.Contains(ownSetup, Plugin), strings.Contains(ownSetup, "org.apache.comet."):
		// Its classes may be of another release than the worker's native library.
		return "the job's properties load a Comet of their own"
	}
	return ""
}

// Refusal returns the error for a job with Required that cannot have Comet. It wraps model.ErrInvalid.
func Refusal(reason string) error {
	return fmt.Errorf("%w: the job cannot use --accelerator comet, because %s; change that, or use --accelerator %s",
		model.ErrInvalid, reason, Off)
}
