package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
)

// shape is the form of a value in HCL.
type shape int

const (
	scalar  shape = iota // one string, number or boolean
	list                 // a list of strings
	mapping              // an object, or a list of "name=value"
)

// value parses strings into a configuration field. Every source is first reduced to strings: one
// for a scalar, one per element for a list and one "name=value" per entry for a mapping.
type value struct {
	kind  string // shown in help and in errors: "string", "int", …
	shape shape
	// separator splits environment variables and list flags.
	separator string
	// onePerFlag keeps a list's flag from being split, so that it must be repeated.
	onePerFlag bool
	// splitsAtLast lets the names of a mapping contain "=", instead of its values.
	splitsAtLast bool
	// set parses and stores the value. Its error becomes Problem.Rule.
	set func(parts []string) error
	// text formats the current value in flag syntax.
	text func() string
}

func scalarValue(kind string, set func(string) error, text func() string) value {
	return value{kind: kind, shape: scalar, text: text, set: func(parts []string) error { return set(parts[0]) }}
}

func stringValue(p *string) value {
	return scalarValue("string", func(s string) error { *p = s; return nil }, func() string { return *p })
}

func enumValue(p *string, allowed ...string) value {
	return scalarValue("string", func(s string) error {
		s = model.ParseChoice(s, allowed...)
		if !slices.Contains(allowed, s) {
			return fmt.Errorf("must be one of %s", strings.Join(allowed, ", "))
		}
		*p = s
		return nil
	}, func() string { return *p })
}

func boolValue(p *bool) value {
	return scalarValue("bool", func(s string) error {
		v, err := model.ParseBool(s)
		if err != nil {
			return err
		}
		*p = v
		return nil
	}, func() string { return strconv.FormatBool(*p) })
}

func intValue(p *int, low, high int) value {
	return scalarValue("int", func(s string) error {
		v, err := model.ParseInt(s)
		if err != nil || v < low || v > high {
			return fmt.Errorf("must be an integer between %d and %d", low, high)
		}
		*p = v
		return nil
	}, func() string { return strconv.Itoa(*p) })
}

// portValue is a TCP or UDP port; 0 lets the kernel choose.
func portValue(p *int) value {
	v := intValue(p, 0, maxPort)
	set := v.set
	v.set = func(parts []string) error {
		if set(parts) != nil {
			return fmt.Errorf("must be a port between 1 and %d, or 0 to let the kernel choose", maxPort)
		}
		return nil
	}
	return v
}

func durationValue(p *time.Duration, low, high time.Duration) value {
	return scalarValue("duration", func(s string) error {
		v, err := model.ParseDuration(s)
		if err != nil {
			return err
		}
		if v < low || v > high {
			return fmt.Errorf("must be between %s and %s", model.FormatDuration(low), model.FormatDuration(high))
		}
		*p = v
		return nil
	}, func() string { return model.FormatDuration(*p) })
}

// memoryValue is a size in MiB. Zero selects automatic sizing, so help shows no default for it.
func memoryValue(p *int64) value {
	return scalarValue("string", func(s string) error {
		v, err := model.ParseMemory(s)
		if err != nil {
			return errors.Unwrap(err) // the caller quotes the input
		}
		*p = v
		return nil
	}, func() string {
		if *p == 0 {
			return ""
		}
		return model.FormatMemory(*p)
	})
}

// addressesValue is a list of "host" or "host:port"; the default port is added.
func addressesValue(p *[]string, defaultPort int) value {
	return value{
		kind: "addresses", shape: list, separator: ",",
		set: func(parts []string) error {
			if len(parts) > maxAddresses {
				return fmt.Errorf("must be at most %d addresses", maxAddresses)
			}
			out := make([]string, 0, len(parts))
			for _, part := range parts {
				addr, err := HostPort(part, defaultPort)
				if err != nil {
					return err
				}
				out = append(out, addr)
			}
			*p = out
			return nil
		},
		text: func() string { return strings.Join(*p, ",") },
	}
}

// pathsValue is a list of paths. Its flag behaves like a pflag.StringArray.
func pathsValue(p *[]string) value {
	return value{
		kind: "stringArray", shape: list, separator: ",", onePerFlag: true,
		set: func(parts []string) error {
			if slices.Contains(parts, "") {
				return errors.New("must not contain an empty path")
			}
			*p = slices.Clone(parts)
			return nil
		},
		text: func() string { return strings.Join(*p, ",") },
	}
}

// pairsValue is a mapping whose "name=value" pairs are parsed and stored by keep.
func pairsValue(kind, separator string, keep func(parts []string) error) value {
	return value{kind: kind, shape: mapping, separator: separator, set: keep, text: func() string { return "" }}
}

// namesValue is a set of names.
func namesValue(p *[]string) value {
	return value{
		kind: "names", shape: list, separator: ",",
		set: func(parts []string) error {
			*p = slices.Compact(slices.Sorted(slices.Values(parts)))
			return nil
		},
		text: func() string { return strings.Join(*p, ",") },
	}
}

// clip truncates s for an error message.
func clip(s string) string {
	const most = 64
	if len(s) <= most {
		return s
	}
	return s[:most] + "…"
}
