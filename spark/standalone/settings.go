package standalone

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/spark/sparkconf"
)

// Role is a kind of daemon. Its value is the variable that holds the daemon's JVM options.
type Role string

// Roles.
const (
	Master Role = "SPARK_MASTER_OPTS"
	Worker Role = "SPARK_WORKER_OPTS"
)

const (
	daemonOptions = "SPARK_DAEMON_JAVA_OPTS"
	metricsFile   = "metrics.properties"
	maxFileBytes  = 1 << 20
)

// Settings are the variables and properties of one configuration directory and environment.
type Settings struct {
	role Role
	dir  string
	// values is what Spark's daemon of this role would see. A worker keeps the master's options apart.
	values, masterOptions map[string]string
	// daemonOnly holds the properties that no application sees, so that any unknown one is ignored.
	daemonOnly map[string]bool
	errs       []error
}

// Read returns the settings in env, which must include the effects of spark-env.sh, and in the files
// in its SPARK_CONF_DIR. It skips what it cannot read; Warn reports that.
func Read(role Role, env map[string]string, open func(path string) (*os.File, error)) *Settings {
	s := &Settings{
		role: role, dir: env["SPARK_CONF_DIR"],
		values: map[string]string{}, masterOptions: map[string]string{}, daemonOnly: map[string]bool{},
	}
	data, err := readFile(open, s.dir, sparkconf.DefaultsFile)
	if err != nil {
		s.errs = append(s.errs, err)
	} else if props, err := sparkconf.Parse(data); err != nil {
		s.errs = append(s.errs, fmt.Errorf("%s: %w", sparkconf.DefaultsFile, err))
	} else {
		maps.Copy(s.values, props)
		maps.DeleteFunc(s.values, func(name, _ string) bool { return !strings.HasPrefix(name, "spark.") })
	}
	if data, _ := readFile(open, s.dir, metricsFile); len(data) > 0 {
		s.values[metricsFile] = "true"
	}
	maps.Copy(s.values, env)
	s.readOptions(s.values, env, daemonOptions)
	s.readOptions(s.values, env, string(role))
	if role == Worker {
		s.readOptions(s.masterOptions, env, string(Master))
	}
	return s
}

// readFile returns no data if dir is empty or the file does not exist.
func readFile(open func(string) (*os.File, error), dir, name string) ([]byte, error) {
	if dir == "" {
		return nil, nil
	}
	f, err := open(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxFileBytes))
}

// readOptions copies the Spark properties among a variable's JVM options.
func (s *Settings) readOptions(into, env map[string]string, variable string) {
	options, err := sparkconf.SplitOptions(env[variable])
	if err != nil {
		s.errs = append(s.errs, fmt.Errorf("%s: %w", variable, err))
	}
	for _, option := range options {
		if strings.HasPrefix(option, "-Dspark.") {
			name, value, _ := strings.Cut(option[len("-D"):], "=")
			into[name], s.daemonOnly[name] = value, variable != daemonOptions
		}
	}
}

// Get returns a variable or a property, or "" if it is not set.
func (s *Settings) Get(name string) string { return s.values[name] }

// Equivalents holds a daemon's own configuration, keyed by the first name in a row of the table. A
// setting with that value causes no warning.
type Equivalents map[string]string

// anyValue marks an equivalent whose value cannot be compared.
const anyValue = "*"

// AnyIf returns an equivalent that replaces every value of a setting if it is configured.
func AnyIf(configured bool) string {
	if configured {
		return anyValue
	}
	return ""
}

// Warn logs the names of the settings that have no effect, one line per equivalent. It never logs
// values, which may be secrets.
func (s *Settings) Warn(log hclog.Logger, have Equivalents) {
	for _, err := range s.errs {
		log.Warn("cannot read settings of Spark Standalone", "conf", s.dir, "err", err)
	}
	rows, ignored := rowsOf(s.role), map[string][]string{}
	for _, values := range []map[string]string{s.values, s.masterOptions} {
		for name, value := range values {
			r, known := find(rows, name)
			if !known {
				r.instead = none
				if strings.HasPrefix(name, "spark.shuffle.") {
					r.instead = "SPARK_SHUFFLE_OPTS"
				}
			}
			relevant := known || s.daemonOnly[name]
			if relevant && r.ignores(value, have) {
				ignored[r.instead] = append(ignored[r.instead], name)
			}
		}
	}
	for _, instead := range slices.Sorted(maps.Keys(ignored)) {
		names := slices.Compact(slices.Sorted(slices.Values(ignored[instead])))
		log.Warn("ignoring a setting of Spark Standalone",
			"setting", strings.Join(names, ","), "equivalent", strings.ReplaceAll(instead, "`", ""), "conf", s.dir)
	}
}

// ignores reports whether a value asks for something that the daemon does not do.
func (r row) ignores(value string, have Equivalents) bool {
	key, _, _ := strings.Cut(r.names, " ")
	actual := cmp.Or(have[key], r.harmless, "false")
	differs := actual != anyValue && !strings.EqualFold(value, actual)
	return value != "" && differs && !strings.HasPrefix(r.instead, honoured)
}
