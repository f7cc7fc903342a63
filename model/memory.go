package model

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// maxMemoryText limits the length of a size string.
const maxMemoryText = 32

// sizeUnits returns the bytes in a lower-case unit, or 0 if it is unknown.
type sizeUnits func(unit string) int64

// typedUnits are the units that users write. As in Spark, all are powers of 1024. A number without a unit counts bare
// bytes each.
func typedUnits(bare int64) sizeUnits {
	return func(unit string) int64 {
		switch unit {
		case "":
			return bare
		case "b":
			return 1
		case "ki", "mi", "gi", "ti": // as in Kubernetes
			unit += "b"
		}
		return loggedUnits(unit)
	}
}

// ParseMemory parses a size such as "512m", "4g", "8 GB", "8Gi" or "1.5GiB" and returns MiB, rounded down. A bare
// number is in MiB. The size must be either zero or between 1 MiB and MaxMemoryMiB.
func ParseMemory(text string) (mib int64, err error) {
	return parseMemory(withLeadingZero(text), typedUnits(1<<20))
}

// ParseSize is like ParseMemory, but returns bytes and accepts less than 1 MiB. A number without a unit counts bare
// bytes each. The error does not repeat the text.
func ParseSize(text string, bare int64) (int64, error) {
	size, err := parseSize(withLeadingZero(text), typedUnits(bare))
	if err != nil {
		return 0, err
	}
	return floor(size).Int64(), nil
}

func withLeadingZero(text string) string {
	if trimmed := strings.TrimSpace(text); strings.HasPrefix(trimmed, ".") {
		return "0" + trimmed
	}
	return text
}

func parseMemory(text string, units sizeUnits) (mib int64, err error) {
	size, err := parseSize(text, units)
	if err == nil {
		mib = floor(size).Int64() >> 20
		if mib == 0 && size.Sign() > 0 {
			err = errors.New("must be at least 1 MiB")
		}
	}
	if err != nil {
		return 0, fmt.Errorf("parse memory %.64q: %w", text, err)
	}
	return mib, nil
}

// parseSize returns the exact number of bytes. The FSM calls it with loggedUnits, so what it accepts must not change.
func parseSize(text string, units sizeUnits) (*big.Rat, error) {
	fail := func(rule string) (*big.Rat, error) { return nil, errors.New(rule) }
	s := strings.TrimSpace(text)
	switch {
	case s == "":
		return fail("must be a size such as 512m or 4g")
	case len(s) > maxMemoryText:
		return fail("too long for a size")
	case s[0] == '-':
		return fail("must not be negative")
	}
	end := strings.IndexFunc(s, func(r rune) bool { return !strings.ContainsRune("0123456789.", r) })
	if end < 0 {
		end = len(s)
	}
	digits, unit := s[:end], units(strings.ToLower(strings.TrimSpace(s[end:])))
	if unit == 0 {
		return fail("unknown unit: use k, m, g or t, as in 512m, 4g or 1.5GiB")
	}
	if digits == "" || digits[0] == '.' || digits[len(digits)-1] == '.' || strings.Count(digits, ".") > 1 {
		return fail("must begin with a number, as in 512m, 4g or 1.5GiB")
	}
	size, ok := new(big.Rat).SetString(digits)
	if !ok {
		return fail("must begin with a number, as in 512m, 4g or 1.5GiB")
	}
	size.Mul(size, big.NewRat(unit, 1))
	if size.Cmp(big.NewRat((MaxMemoryMiB+1)<<20, 1)) >= 0 {
		return fail(fmt.Sprintf("too large: the limit is %d MiB", int64(MaxMemoryMiB)))
	}
	return size, nil
}

func floor(r *big.Rat) *big.Int { return new(big.Int).Quo(r.Num(), r.Denom()) }

// FormatMemory formats a size in MiB for ParseMemory, using the largest exact unit.
func FormatMemory(mib int64) string {
	switch {
	case mib != 0 && mib%(1<<20) == 0:
		return fmt.Sprintf("%dt", mib>>20)
	case mib != 0 && mib%(1<<10) == 0:
		return fmt.Sprintf("%dg", mib>>10)
	default:
		return fmt.Sprintf("%dm", mib)
	}
}
