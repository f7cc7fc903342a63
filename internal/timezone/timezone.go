package timezone

import (
	"archive/zip"
	"bytes"
	_ "embed" // for go:embed
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// UTC is the name of that zone.
const UTC = "UTC"

//go:embed zoneinfo.zip
var zipped string

//nolint:gochecknoglobals // caches of the embedded database
var (
	database = sync.OnceValue(func() *zip.Reader {
		r, _ := zip.NewReader(strings.NewReader(zipped), int64(len(zipped))) // every test reads it
		return r
	})
	// spellings maps each name in lower case to the name.
	spellings = sync.OnceValue(func() map[string]string {
		names := map[string]string{}
		for _, f := range database().File {
			names[strings.ToLower(f.Name)] = f.Name
		}
		return names
	})
	// targets maps each alias, such as Canada/Pacific, to its zone. tools/time-zones.py writes that as its comment.
	targets = sync.OnceValue(func() map[string]string {
		names := map[string]string{}
		for _, f := range database().File {
			if f.Comment != "" {
				names[f.Name] = f.Comment
			}
		}
		return names
	})
)

// areaAndCity is the form of a zone that IANA may have added since this binary was built.
var areaAndCity = regexp.MustCompile(`^[A-Z][a-z]+(/[A-Z][\w-]+)+$`)

// Parse returns the IANA spelling of a name in any case: Europe/Berlin for europe/berlin. It keeps an alias such as
// US/Eastern. The error for an unknown name suggests a fix.
func Parse(name string) (string, error) {
	if spelled, ok := spellings()[strings.ToLower(name)]; ok {
		return spelled, nil
	}
	if areaAndCity.MatchString(name) {
		if _, err := time.LoadLocation(name); err == nil {
			return name, nil
		}
	}
	return "", unknownError(name)
}

// unknownError finds its suggestion only when it is printed, because every submission asks whether its TZ names a zone.
type unknownError string

func (e unknownError) Error() string {
	return fmt.Sprintf("unknown time zone %.64q; give an IANA name, such as %s", string(e), example(string(e)))
}

// example returns the zone of the city in a wrong name, if there is one.
func example(wrong string) string {
	city := strings.ReplaceAll(path.Base(wrong), " ", "_")
	for _, name := range Names() {
		if strings.EqualFold(path.Base(name), city) {
			return name
		}
	}
	return "Europe/Berlin or UTC"
}

// Names returns the sorted names of the embedded zones.
func Names() []string { return slices.Sorted(maps.Values(spellings())) }

// Rules returns the embedded TZif file of a zone. name is a result of Parse.
func Rules(name string) ([]byte, error) { return fs.ReadFile(database(), name) }

// RulesIn is like Rules, but prefers the first of the host's directories that has the zone, because it may be newer.
// For an alias that a directory lacks, as Ubuntu's lacks Canada/Pacific, it takes the file of the alias's target.
func RulesIn(name string, dirs ...string) ([]byte, error) {
	for _, dir := range dirs {
		for _, file := range []string{name, targets()[name]} {
			if dir == "" || file == "" {
				continue
			}
			if rules, _ := os.ReadFile(filepath.Join(dir, file)); bytes.HasPrefix(rules, []byte("TZif")) {
				return rules, nil
			}
		}
	}
	return Rules(name)
}

// CurrentRules is RulesIn for the directories that package time searches; the last is that of NixOS. Unlike that
// package, it never takes the copy in Go's installation, which may be older than the embedded one.
func CurrentRules(name string) ([]byte, error) {
	//nolint:forbidigo // package time follows this variable, which is no setting of Hearth's
	return RulesIn(name, os.Getenv("ZONEINFO"), HostDir, "/etc/zoneinfo")
}

// Load returns the zone with a name that Parse accepts. It reads its CurrentRules each time, so that a running master
// follows an update of tzdata.
func Load(name string) (*time.Location, error) {
	name, err := Parse(name)
	if err != nil {
		return nil, err
	}
	if name == UTC {
		return time.UTC, nil
	}
	rules, _ := CurrentRules(name) // without them, the next call fails
	location, err := time.LoadLocationFromTZData(name, rules)
	if err != nil { // the host's file may be truncated
		rules, _ = Rules(name)
		location, err = time.LoadLocationFromTZData(name, rules)
	}
	if err != nil {
		return nil, fmt.Errorf("time zone %s: %w", name, err)
	}
	return location, nil
}

// Same reports whether two zones show the same time throughout the year after now, as UTC and Etc/UTC do. Unknown
// zones are the same only if their names are.
func Same(a, b string, now time.Time) bool {
	first, errFirst := Load(a)
	second, errSecond := Load(b)
	if a == b || errFirst != nil || errSecond != nil {
		return a == b
	}
	for day := range 366 {
		t := now.Add(time.Duration(day) * 24 * time.Hour)
		_, one := t.In(first).Zone()
		if _, other := t.In(second).Zone(); one != other {
			return false
		}
	}
	return true
}
