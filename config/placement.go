package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// Defaults that `hearth submit` and the HTTP API share.
const (
	DefaultSubmitMemory = "512m"
	// DefaultDriverMemory matches spark.driver.memory.
	DefaultDriverMemory = "1g"
	// DefaultArrayRetries applies only to arrays. A single command may not be safe to repeat.
	DefaultArrayRetries = 3
)

// PlacementFlags are the queue, gang size, label and resource flags shared by all commands that
// submit applications.
type PlacementFlags struct {
	fs           *pflag.FlagSet
	queue        string
	minExecutors int
	require      []string
	prefer       []string
	resources    []string
}

// BindPlacementFlags defines the flags on fs. what is the command's term for an executor, used in
// help.
func BindPlacementFlags(fs *pflag.FlagSet, what string) *PlacementFlags {
	f := &PlacementFlags{fs: fs}
	fs.StringVar(&f.queue, "queue", "", "queue to submit to (default: "+model.QueueDefault+")")
	fs.IntVar(&f.minExecutors, "min-executors", 0, "minimum number of executors to start together (gang scheduling)")
	fs.StringArrayVar(&f.require, "require", nil, "required worker label as NAME=VALUE (repeatable)")
	fs.StringArrayVar(&f.prefer, "prefer", nil, "preferred worker label as NAME=VALUE, used to break ties (repeatable)")
	fs.StringArrayVar(&f.resources, "resource", nil, "named resource per "+what+" as NAME=AMOUNT (repeatable)")
	return f
}

// Apply overrides p and resources with the flags that were set. It returns all errors together,
// each wrapping model.ErrInvalid.
func (f *PlacementFlags) Apply(p *model.Placing, resources *map[string]int) error {
	var errs []error
	if f.fs.Changed("queue") {
		p.Queue = f.queue
		if err := model.ValidQueueName(f.queue); err != nil {
			errs = append(errs, fmt.Errorf("--queue: %w", err))
		}
	}
	if f.fs.Changed("min-executors") {
		p.MinExecutors = f.minExecutors
		if f.minExecutors < 1 || f.minExecutors > model.MaxGang {
			errs = append(errs, fmt.Errorf("--min-executors %d: %w: must be between 1 and %d",
				f.minExecutors, model.ErrInvalid, model.MaxGang))
		}
	}
	var err error
	if len(f.require) > 0 {
		p.Require, err = ParseLabels("--require", f.require)
		if err != nil {
			errs = append(errs, err)
		}
	}
	if len(f.prefer) > 0 {
		p.Prefer, err = ParseLabels("--prefer", f.prefer)
		if err != nil {
			errs = append(errs, err)
		}
	}
	if len(f.resources) > 0 {
		*resources, err = ParseAmounts(f.resources)
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// ParseLabels parses NAME=VALUE labels. Errors name flag and wrap model.ErrInvalid.
func ParseLabels(flag string, list []string) (map[string]string, error) {
	out := make(map[string]string, len(list))
	for _, l := range list {
		name, value, ok := strings.Cut(l, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%s %q: %w: want NAME=VALUE", flag, clip(l), model.ErrInvalid)
		}
		if old, twice := out[name]; twice && old != value {
			return nil, fmt.Errorf("%s %q: %w: conflicts with earlier value %q",
				flag, clip(l), model.ErrInvalid, clip(old))
		}
		out[name] = value
	}
	return out, nil
}

// ParseLabelList is ParseLabels for a list that is separated by commas or spaces.
func ParseLabelList(name, list string) (map[string]string, error) {
	return ParseLabels(name, strings.FieldsFunc(list, func(c rune) bool { return c == ',' || c == ' ' }))
}

// ParseKillGrace parses the time between SIGTERM and SIGKILL, and returns it in ms. Errors do not name
// the setting, and wrap model.ErrInvalid.
func ParseKillGrace(text string) (int64, error) {
	d, err := time.ParseDuration(text)
	if ms := d.Milliseconds(); err == nil && ms >= 1 && ms <= model.MaxKillGraceMs {
		return ms, nil
	}
	return 0, fmt.Errorf("%w: %q: must be a duration from 1ms to %s, such as 30s",
		model.ErrInvalid, clip(text), model.FormatMs(model.MaxKillGraceMs))
}

// ParseRetryDelay parses the pause between two tries, and returns it in ms. An explicit 0 becomes 1 ms, because 0
// selects the default. Errors do not name the setting, and wrap model.ErrInvalid.
func ParseRetryDelay(text string) (int64, error) {
	d, err := time.ParseDuration(text)
	if err == nil && d >= 0 && d.Milliseconds() <= model.MaxRetryDelayMs {
		return max(d.Milliseconds(), 1), nil
	}
	return 0, fmt.Errorf("%w: %q: must be a duration from 0 to 24h, such as 30s", model.ErrInvalid, clip(text))
}

// ParseAmounts parses NAME=AMOUNT resource requests. Errors wrap model.ErrInvalid.
func ParseAmounts(list []string) (map[string]int, error) {
	out := make(map[string]int, len(list))
	for _, r := range list {
		name, amount, ok := strings.Cut(r, "=")
		n, err := strconv.Atoi(amount)
		validAmount := err == nil && n >= 1 && n <= model.MaxAddresses
		if !ok || name == "" || !validAmount {
			return nil, fmt.Errorf("--resource %q: %w: want NAME=AMOUNT with an amount from 1 to %d",
				clip(r), model.ErrInvalid, model.MaxAddresses)
		}
		out[name] = n
	}
	return out, nil
}
