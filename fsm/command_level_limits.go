package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/model"
)

// Feature level 2 raised these limits. Below it they still apply, with the same words, because a result is replicated
// state: an old log must replay with its old results, and during an upgrade all masters must agree.
const (
	level1MaxArgs   = 4096
	level1MaxQueues = 64
	level1MaxTokens = 1024
)

func (t *tx) atBaseLevel() bool { return t.meta.featureLevel <= BaseFeatureLevel }

func (t *tx) maxTokens() int { return t.meta.maxTokens() }

func (m *meta) maxTokens() int {
	if m.featureLevel <= BaseFeatureLevel {
		return level1MaxTokens
	}
	return model.MaxTokens
}

// checkArgs applies the limit of level 1. JobSpec.Validate applies the later one.
func (t *tx) checkArgs(c model.Command) error {
	if t.atBaseLevel() && max(len(c.Argv), len(c.Env)) > level1MaxArgs {
		return fmt.Errorf("%w: command: %d arguments and %d environment entries, the limit is %d each",
			model.ErrInvalid, len(c.Argv), len(c.Env), level1MaxArgs)
	}
	return nil
}

// validateSettings is Settings.Validate with the limits of the cluster's level.
func (t *tx) validateSettings(s *model.Settings) error {
	if t.atBaseLevel() {
		return s.ValidateWithin(level1MaxQueues)
	}
	return s.Validate()
}
