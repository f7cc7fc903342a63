package dynalloc

import (
	"fmt"
	"time"

	"github.com/hearthd/hearth/driver/internal/tasksched"
	"github.com/hearthd/hearth/model"
)

// Config is the scaling policy. Its fields are documented in driver.Dynamic.
type Config struct {
	Min, Max, Initial int
	Immediate         bool
	BacklogTimeout    time.Duration
	SustainedTimeout  time.Duration
	IdleTimeout       time.Duration
	Keep              func(tasksched.ExecutorInfo) bool
}

// Defaults, taken from Spark.
const (
	DefaultBacklogTimeout = time.Second
	DefaultIdleTimeout    = time.Minute
)

// WithDefaults validates c and fills in its defaults. Errors wrap model.ErrInvalid.
func (c Config) WithDefaults() (Config, error) {
	if c.Max == 0 {
		c.Max = model.MaxExecutors
	}
	if c.Initial == 0 {
		c.Initial = c.Min
	}
	switch {
	case c.Min < 0 || c.Max < max(1, c.Min) || c.Max > model.MaxExecutors:
		return c, fmt.Errorf("dynamic allocation: %w: min %d and max %d: want 0 <= min <= max, max from 1 to %d", model.ErrInvalid, c.Min, c.Max, model.MaxExecutors)
	case c.Initial < c.Min || c.Initial > c.Max:
		return c, fmt.Errorf("dynamic allocation: %w: initial %d: must be between min %d and max %d", model.ErrInvalid, c.Initial, c.Min, c.Max)
	case c.BacklogTimeout < 0 || c.SustainedTimeout < 0 || c.IdleTimeout < 0:
		return c, fmt.Errorf("dynamic allocation: %w: timeouts must not be negative", model.ErrInvalid)
	}
	if c.BacklogTimeout == 0 {
		c.BacklogTimeout = DefaultBacklogTimeout
	}
	if c.SustainedTimeout == 0 {
		c.SustainedTimeout = c.BacklogTimeout
	}
	if c.IdleTimeout == 0 {
		c.IdleTimeout = DefaultIdleTimeout
	}
	return c, nil
}
