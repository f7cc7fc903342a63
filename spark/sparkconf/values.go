package sparkconf

import (
	_ "embed" // for kinds.txt
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
)

// minHeapMiB is enforced by Spark's UnifiedMemoryManager.
const minHeapMiB = 450

//go:embed kinds.txt
var kindsFile string

// kinds maps the name of a property to size, duration or count.
var kinds = sync.OnceValue(func() map[string]string { //nolint:gochecknoglobals // constant
	m := map[string]string{}
	for line := range strings.Lines(kindsFile) {
		if words := strings.Fields(line); len(words) == 2 {
			m["spark."+words[1]] = words[0]
		}
	}
	return m
})

var (
	// sparkSize and sparkDuration are what JavaUtils accepts in every supported release.
	sparkSize     = regexp.MustCompile(`(?i)^-?\d+([kmgtp]?b?)$`)
	sparkDuration = regexp.MustCompile(`(?i)^-?\d+(us|ms|s|m|min|h|d)?$`)

	memoryProperty = regexp.MustCompile(
		`^spark\.(driver|executor)\.(memory|memoryOverhead|minMemoryOverhead|pyspark\.memory)$`)
	amountProperty = regexp.MustCompile(`^spark\.(driver|executor)\.resource\.[^.]+\.amount$`)
	// switchProperty leaves out the names that a program or a library may define, and compare with its own words.
	switchProperty = regexp.MustCompile(`^spark\.(driver\.supervise|speculation|` +
		`(sql\.(adaptive|ansi|cbo|execution)|dynamicAllocation|eventLog|memory|shuffle|ui)\.(.+\.)?enabled)$`)
)

// Normalize returns a copy of props in which Spark can read the sizes, durations, counts and switches that users
// write: 1.5g becomes 1536m, and "2 hours" becomes 7200s. Values that Spark reads correctly stay as they are, and so do
// those that CheckValues rejects.
func Normalize(props map[string]string) map[string]string {
	out := make(map[string]string, len(props))
	for name, value := range props {
		if normal, err := normalize(name, value); err == nil {
			value = normal
		}
		out[name] = value
	}
	return out
}

// CheckValues rejects the names that Spark would silently take for another property, and the values with which it would
// fail after the driver has started. Call it for new input only, so that it stops no stored schedule. Errors wrap
// model.ErrInvalid.
func CheckValues(props map[string]string) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(props)) {
		if i := strings.IndexFunc(name, isBlank); i >= 0 {
			// The rest is probably the value, which may be a password.
			errs = append(errs, fmt.Errorf("%w: property %.64q: the name is followed by %+q; write NAME=VALUE",
				model.ErrInvalid, name[:i], []rune(name[i:])[0]))
		} else if _, err := normalize(name, props[name]); err != nil {
			errs = append(errs, fmt.Errorf("%w: %s=%.64q: %w", model.ErrInvalid, name, props[name], err))
		}
	}
	return errors.Join(errs...)
}

// CheckHeap rejects a spark.executor.memory or spark.driver.memory with which Spark cannot create a context. The error
// wraps model.ErrInvalid.
func CheckHeap(props map[string]string, name string) error {
	mib, err := model.ParseMemory(props[name])
	minimumIsChanged := props["spark.testing.reservedMemory"] != ""
	if err != nil || mib >= minHeapMiB || minimumIsChanged {
		return nil //nolint:nilerr // CheckValues reports it, unless the property is unset
	}
	return fmt.Errorf("%w: %s=%s: Spark needs at least %dm; use a size such as 2g",
		model.ErrInvalid, name, props[name], minHeapMiB)
}

// SplitAssignment splits NAME=VALUE. Like spark-submit, it keeps the value of a Spark property exactly, because white
// space may be data, such as a tab as a separator. It trims the value of NAME = VALUE, and that of any other name, such
// as one of Hearth's settings. Normalize trims sizes, durations and counts.
func SplitAssignment(text string) (name, value string, ok bool) {
	typed, value, ok := strings.Cut(text, "=")
	name = TrimName(typed)
	isSpaced := !strings.HasSuffix(typed, name)
	if isSpaced || !strings.HasPrefix(name, "spark.") {
		value = trimValue(value)
	}
	return name, value, ok
}

// TrimName removes white space around a name, also the invisible kinds that come with text from a web page.
func TrimName(name string) string { return strings.TrimFunc(name, isBlank) }

func isBlank(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// trimValue is Spark's Utils.trimExceptCRLF.
func trimValue(value string) string {
	return strings.TrimFunc(value, func(r rune) bool { return r <= ' ' && r != '\r' && r != '\n' })
}

func normalize(name, value string) (string, error) {
	text := strings.TrimSpace(value)
	switch kind := kinds()[name]; {
	case text == "" || strings.Contains(text, "${"): // Spark expands a reference when it reads the property
		return value, nil
	case name == ExecutorZone:
		return value, timezone.CheckJava(value)
	case memoryProperty.MatchString(name):
		return normalizeMemory(name, text)
	case kind == "size" && sparkSize.MatchString(text), kind == "duration" && sparkDuration.MatchString(text):
		return text, nil
	case kind == "size":
		bytes, err := model.ParseSize(text, 0) // the unit of a bare number differs between properties
		return formatSize(bytes), err
	case kind == "duration":
		d, err := model.ParseDuration(text)
		if d%time.Second != 0 {
			return fmt.Sprintf("%dus", d.Microseconds()), err
		}
		return fmt.Sprintf("%ds", d/time.Second), err
	case kind == "count", amountProperty.MatchString(name):
		n, err := model.ParseInt(text)
		return strconv.Itoa(n), err
	case switchProperty.MatchString(name):
		on, err := model.ParseBool(text)
		return strconv.FormatBool(on), err
	}
	return value, nil
}

func normalizeMemory(name, text string) (string, error) {
	bytes, err := model.ParseSize(text, 1<<20)
	// Spark documents a bare heap as MiB, but SparkContext reads it as bytes, and the JVM knows only k, m, g and t.
	isHeap := name == "spark.executor.memory" || name == "spark.driver.memory"
	heapLacksUnit := isHeap && !strings.ContainsAny(text, "kmgtKMGT")
	if sparkSize.MatchString(text) && !heapLacksUnit {
		return text, err
	}
	return model.FormatMemory(bytes >> 20), err
}

func formatSize(bytes int64) string {
	switch {
	case bytes%(1<<20) == 0:
		return model.FormatMemory(bytes >> 20)
	case bytes%(1<<10) == 0:
		return fmt.Sprintf("%dk", bytes>>10)
	}
	return fmt.Sprintf("%db", bytes)
}
