package config

import "github.com/hearthd/hearth/internal/timezone"

// zoneValue stores the canonical name of a time zone, or nothing.
func zoneValue(p *string) value {
	return scalarValue("string", func(s string) (err error) {
		*p = ""
		if s != "" {
			*p, err = timezone.Parse(s)
		}
		return err
	}, func() string { return *p })
}
