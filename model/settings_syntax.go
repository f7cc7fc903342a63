package model

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// The Raft log holds settings as text, also those that were rejected. If Settings.Set came to accept 90min, replaying
// an old log would apply a change that its user saw fail. So the syntax of Set never changes, and the leader rewrites
// what users type into that syntax before it proposes it.

// NormalizeSetting rewrites a value that a user has typed, such as 90min or yes, into the syntax of Settings.Set. It
// leaves unknown settings and choices for Set and Validate to reject. Errors wrap ErrInvalid.
func NormalizeSetting(name, value string) (string, error) {
	normal, err := normalizeSetting(name, value)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return normal, nil
}

// SetTyped is Set for a value that a user has typed.
func (s *Settings) SetTyped(name, value string) error {
	value, err := NormalizeSetting(name, value)
	if err != nil {
		return err
	}
	return s.Set(name, value)
}

func normalizeSetting(name, value string) (string, error) {
	key := name
	switch kind, rest, _ := strings.Cut(name, "."); kind {
	case "user":
		if ParseChoice(value, "default") == "default" {
			return "default", nil
		}
		fallthrough
	case "queue":
		key = "." + rest[strings.LastIndexByte(rest, '.')+1:]
	}
	switch key {
	case SettingSpreadOutApps, SettingSpreadOutDrivers, SettingDriverHeadroom, "." + OptionPreemptible:
		return respell(value, ParseBool, strconv.FormatBool)
	case SettingDefaultCores, SettingMaxDrivers, SettingUserCores, SettingUserWaiting, SettingHistoryMaxRecords,
		"." + OptionWeight, "." + OptionPriority, "." + OptionMaxCores:
		return respell(value, ParseInt, strconv.Itoa)
	case SettingKillGrace, SettingPreemptAfter, SettingPreemptGrace, SettingHistoryRetention:
		return respell(value, ParseDuration, FormatDuration)
	case SettingUserMemory, SettingUserWaitingSize, "." + OptionMaxMemory:
		mib, err := ParseMemory(value)
		if err != nil {
			return "", fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return FormatMemory(mib), nil
	case SettingDriverShare:
		milli, err := ParseShare(value)
		return FormatShare(milli), err
	case SettingPolicy:
		return string(ParseChoice(value, PolicyFIFO, PolicyFair)), nil
	case SettingWorkerSelectionPolicy:
		return strings.ToUpper(strings.TrimSpace(value)), nil
	case SettingSparkOverhead:
		if on, err := ParseBool(value); err == nil {
			return map[bool]string{true: OverheadOn, false: OverheadOff}[on], nil
		}
		return ParseChoice(value, OverheadAuto), nil
	}
	return value, nil
}

func respell[T any](value string, parse func(string) (T, error), format func(T) string) (string, error) {
	parsed, err := parse(value)
	if err != nil {
		return "", fmt.Errorf("%w: %.64q: %w", ErrInvalid, value, err)
	}
	return format(parsed), nil
}

func parseLoggedDuration(text string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(text)
	if err != nil {
		return 0, errDuration
	}
	return d, nil
}

func parseLoggedShare(text string) (int, error) {
	share, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: share %q: must be a number between 0 (no limit) and 1", ErrInvalid, text)
	}
	return Thousandths(share)
}

// loggedUnits are the sizeUnits of Settings.Set.
func loggedUnits(unit string) int64 {
	switch unit {
	case "k", "kb", "kib":
		return 1 << 10
	case "", "m", "mb", "mib":
		return 1 << 20
	case "g", "gb", "gib":
		return 1 << 30
	case "t", "tb", "tib":
		return 1 << 40
	}
	return 0
}
