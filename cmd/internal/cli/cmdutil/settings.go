package cmdutil

import "github.com/hearthd/hearth/spark/sparkconf"

// ParseSettings splits NAME=VALUE arguments. A malformed or repeated one is a usage error.
func ParseSettings(args []string) (map[string]string, error) {
	values := make(map[string]string, len(args))
	for _, a := range args {
		name, value, ok := sparkconf.SplitAssignment(a)
		if !ok || name == "" {
			return nil, Usagef("setting %q: want NAME=VALUE", a)
		}
		if _, twice := values[name]; twice {
			return nil, Usagef("setting %q is given twice", name)
		}
		values[name] = value
	}
	return values, nil
}
