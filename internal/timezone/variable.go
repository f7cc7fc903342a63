package timezone

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Variable is the environment variable that the C library, Python and Java follow.
const Variable = "TZ"

// HostDir is where the C library looks for the rules of zones, unless TZDIR is set.
const HostDir = "/usr/share/zoneinfo"

// hostFile has the rules of the host's own zone.
const hostFile = "/etc/localtime"

const (
	posixName   = `([A-Za-z]{3,}|<[\w+-]{3,}>)`
	posixOffset = `[+-]?\d\d?(:\d\d){0,2}`
	posixDate   = `,(J?\d+|M\d+\.\d\.\d)(/[+-]?\d+(:\d\d){0,2})?`
)

var (
	// posixZone matches a zone that states its own rules, such as CET-1CEST,M3.5.0,M10.5.0/3.
	posixZone = regexp.MustCompile(
		`^` + posixName + posixOffset + `(` + posixName + `(` + posixOffset + `)?(` + posixDate + posixDate + `)?)?$`)
	// javaOffset matches a fixed offset from UTC in Java's and Spark's syntax, in which + means east.
	javaOffset = regexp.MustCompile(`^(?:GMT|UTC|UT)?([+-])(\d\d?)(?::?(\d\d))?$`)
	// zonePath matches what precedes the name in the path of a zone's file.
	zonePath = regexp.MustCompile(`^/.*/zoneinfo[^/]*/(posix/)?`)
)

// ParseVariable returns the canonical form of a value of TZ. Besides the names of Parse, it accepts their paths,
// POSIX rules such as JST-9, and /etc/localtime. An empty value means UTC, as in the C library.
func ParseVariable(value string) (string, error) {
	name := zonePath.ReplaceAllString(strings.TrimPrefix(value, ":"), "")
	spelled, err := Parse(cmp.Or(name, UTC))
	switch {
	case err == nil:
		return spelled, nil
	case strings.HasPrefix(name, "GMT") && javaOffset.MatchString(name):
		return "", fmt.Errorf("time zone %q is ambiguous, because Java and the C library read its sign in opposite "+
			"ways; give an IANA name, such as Europe/Berlin", value)
	case name == hostFile, posixZone.MatchString(value):
		return value, nil
	}
	return "", err
}

// CheckJava rejects a value of TZ that is a POSIX rule with daylight saving time. Java applies today's offset of such a
// rule to all dates, while Python follows the rule.
func CheckJava(value string) error {
	const daylightName = 4 // the group of posixZone
	m := posixZone.FindStringSubmatch(value)
	if m == nil || m[daylightName] == "" {
		return nil
	}
	if _, err := Parse(value); err == nil { // such as EST5EDT
		return nil
	}
	return errors.New("the JVM ignores the daylight saving time of a POSIX rule, so Spark SQL and Python would " +
		"disagree; give an IANA name, such as Europe/Berlin")
}

// ParseEnv returns a copy of NAME=VALUE entries in which TZ is canonical, and that value or "".
func ParseEnv(env []string) (canonical []string, zone string, err error) {
	canonical = slices.Clone(env)
	for i, entry := range env {
		value, found := strings.CutPrefix(entry, Variable+"=")
		if !found {
			continue
		}
		zone, err = ParseVariable(value)
		if err != nil {
			return nil, "", fmt.Errorf("%s: %w", Variable, err)
		}
		canonical[i] = Variable + "=" + zone
	}
	return canonical, zone, nil
}

// FromJava returns the value of TZ for a zone in Java's or Spark's syntax, which is a name or an offset such as +02:00.
// It returns "" for anything else, such as the abbreviation PST.
func FromJava(id string) string {
	if name, err := Parse(id); err == nil {
		return name
	}
	m := javaOffset.FindStringSubmatch(id)
	if m == nil {
		return ""
	}
	westwards := map[string]string{"+": "-", "-": "+"}[m[1]] // POSIX has the opposite sign
	return fmt.Sprintf("<%s%02s%02s>%s%02[2]s:%02[3]s", m[1], m[2], m[3], westwards)
}

// Local returns the IANA name of this machine's zone. tz is the value of TZ, or empty if that is not set.
func Local(tz string) (string, error) {
	if tz == "" || strings.TrimPrefix(tz, ":") == hostFile {
		return nameOfFile(hostFile)
	}
	name, err := ParseVariable(tz)
	if err == nil {
		name, err = Parse(name)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", Variable, err)
	}
	return name, nil
}

// nameOfFile returns the name of the zone whose rules a file has. It is usually a link, but a copy in containers.
func nameOfFile(file string) (string, error) {
	rules, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return UTC, nil // as in the C library
	}
	if err != nil {
		return "", err
	}
	target, _ := os.Readlink(file)
	// A container's link may lead to a file over which the host's has been mounted, so UTC needs a closer look.
	linked, err := Parse(zonePath.ReplaceAllString(filepath.Join("/", target), ""))
	if err == nil && !strings.HasSuffix(linked, UTC) {
		return linked, nil
	}
	// The last line of a TZif file has the rules that apply from now on.
	footer := func(data []byte) []byte { return data[bytes.LastIndexByte(bytes.TrimSpace(data), '\n')+1:] }
	if string(footer(rules)) == "UTC0\n" {
		return UTC, nil
	}
	alias := ""
	for _, name := range Names() {
		known, err := os.ReadFile(filepath.Join(HostDir, name))
		if err != nil || !bytes.Equal(known, rules) {
			continue
		}
		// Debian's files of aliases, such as Arctic/Longyearbyen for Europe/Berlin, are links.
		if _, err := os.Readlink(filepath.Join(HostDir, name)); err != nil {
			return name, nil //nolint:nilerr // it is not a link
		}
		alias = name
	}
	if alias == "" {
		return "", fmt.Errorf("%s is none of the time zones in %s", file, HostDir)
	}
	return alias, nil
}
