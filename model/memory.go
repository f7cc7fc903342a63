package model

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// maxMemoryText limits the length of a size string.
const maxMemoryText = 32

// kibPer returns the KiB in a lower-case unit. As in Spark, all units are binary and the default is
// MiB.
func kibPer(unit string) (int64, bool) {
	switch unit {
	case "k", "kb", "kib":
		return 1, true
	case "", "m", "mb", "mib":
		return 1 << 10, true
	case "g", "gb", "gib":
		return 1 << 20, true
	case "t", "tb", "tib":
		return 1 << 30, true
	default:
		return 0, false
	}
}

// ParseMemory parses a size such as "512m", "4g" or "1.5GiB" and returns MiB, rounded down. The
// units k, m, g and t are case-insensitive powers of 1024 with an optional "b" or "ib" suffix. A
// bare number is in MiB, and whitespace is allowed around the number and unit. The size must be
// unsigned, and either zero or between 1 MiB and MaxMemoryMiB.
func ParseMemory(text string) (mib int64, err error) {
	mib, err = parseMemory(text)
	if err != nil {
		return 0, fmt.Errorf("parse memory %.64q: %w", text, err)
	}
	return mib, nil
}

// parseMemory is ParseMemory without the input in its error.
func parseMemory(text string) (mib int64, err error) {
	fail := func(rule string) (int64, error) { return 0, errors.New(rule) }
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
	digits, unit := s[:end], strings.ToLower(strings.TrimSpace(s[end:]))
	kib, ok := kibPer(unit)
	if !ok {
		return fail("unknown unit: use k, m, g or t, as in 512m, 4g or 1.5GiB")
	}
	if digits == "" || digits[0] == '.' || digits[len(digits)-1] == '.' || strings.Count(digits, ".") > 1 {
		return fail("must begin with a number, as in 512m, 4g or 1.5GiB")
	}
	size, ok := new(big.Rat).SetString(digits)
	if !ok {
		return fail("must begin with a number, as in 512m, 4g or 1.5GiB")
	}
	size.Mul(size, big.NewRat(kib, 1<<10))
	whole := new(big.Int).Quo(size.Num(), size.Denom())
	switch {
	case whole.Cmp(big.NewInt(MaxMemoryMiB)) > 0:
		return fail(fmt.Sprintf("too large: the limit is %d MiB", int64(MaxMemoryMiB)))
	case whole.Sign() == 0 && size.Sign() > 0:
		return fail("must be at least 1 MiB")
	}
	return whole.Int64(), nil
}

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
