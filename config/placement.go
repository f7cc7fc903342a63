package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// PlacementFlags are the queue, label and resource flags shared by all commands that
// submit jobs.
type PlacementFlags struct {
	fs        *pflag.FlagSet
	queue     string
	require   []string
	prefer    []string
	resources []string
}

// BindPlacementFlags defines the flags on fs. what is the command's term for an executor, used in
// help.
func BindPlacementFlags(fs *pflag.FlagSet, what string) *PlacementFlags {
	f := &PlacementFlags{fs: fs}
	fs.StringVar(&f.queue, "queue", "", "queue to submit to (default: "+model.QueueDefault+")")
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

// KillGraceMs checks the time between SIGTERM and SIGKILL, and returns it in ms. Errors do not name the setting, and
// wrap model.ErrInvalid.
func KillGraceMs(d time.Duration) (int64, error) {
	ms := d.Milliseconds()
	if ms < 1 || ms > model.MaxKillGraceMs {
		return 0, outOfRange(d, "1ms", model.MaxKillGraceMs)
	}
	return ms, nil
}

// RetryDelayMs is like KillGraceMs for the pause between two tries. An explicit 0 becomes 1 ms, because 0 selects the
// default.
func RetryDelayMs(d time.Duration) (int64, error) {
	if d < 0 || d.Milliseconds() > model.MaxRetryDelayMs {
		return 0, outOfRange(d, "0", model.MaxRetryDelayMs)
	}
	return max(d.Milliseconds(), 1), nil
}

func outOfRange(d time.Duration, least string, mostMs int64) error {
	return fmt.Errorf("%w: %q: must be a duration from %s to %s",
		model.ErrInvalid, model.FormatDuration(d), least, model.FormatMs(mostMs))
}

// ParseKillGrace is KillGraceMs for a text.
func ParseKillGrace(text string) (int64, error) { return parseMs(text, KillGraceMs) }

// ParseRetryDelay is RetryDelayMs for a text.
func ParseRetryDelay(text string) (int64, error) { return parseMs(text, RetryDelayMs) }

func parseMs(text string, toMs func(time.Duration) (int64, error)) (int64, error) {
	d, err := model.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("%w: %q: %w", model.ErrInvalid, clip(text), err)
	}
	return toMs(d)
}

// ParseAmounts parses NAME=AMOUNT resource requests. Errors wrap model.ErrInvalid.
func ParseAmounts(list []string) (map[string]int, error) {
	out := make(map[string]int, len(list))
	for _, r := range list {
		name, amount, ok := strings.Cut(r, "=")
		n, err := model.ParseInt(amount)
		validAmount := err == nil && n >= 1 && n <= model.MaxAddresses
		if !ok || name == "" || !validAmount {
			return nil, fmt.Errorf("--resource %q: %w: want NAME=AMOUNT with an amount from 1 to %d",
				clip(r), model.ErrInvalid, model.MaxAddresses)
		}
		out[name] = n
	}
	return out, nil
}
