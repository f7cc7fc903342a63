//go:build linux

package launcher

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/spark/launch"
)

const (
	// defaultLocale is on every host. It has UTF-8, a decimal point and English months, and sorts by code point.
	defaultLocale = "C.UTF-8"
	// localeTimeout bounds `locale -a`, which reads a few local files.
	localeTimeout = 10 * time.Second
)

var (
	// localeVariable matches the variables that name a locale. Others, such as LC_TERMINAL, only share the prefix.
	localeVariable = regexp.MustCompile(`^(LANG|LC_(ALL|CTYPE|NUMERIC|TIME|COLLATE|MONETARY|MESSAGES` +
		`|PAPER|NAME|ADDRESS|TELEPHONE|MEASUREMENT|IDENTIFICATION))$`)
	// textVariable matches the other variables that choose a program's language or encoding.
	textVariable = regexp.MustCompile(`^(LANGUAGE|PYTHONIOENCODING|PYTHONUTF8)$`)
)

// WithDefaultLocale replaces the host's locale in a worker's environment, because it changes how a job sorts, reads
// text and formats numbers. It keeps the variables that match a pattern of worker.pass_env.
func WithDefaultLocale(environ, passEnv []string) []string {
	describesHost := func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		passed := slices.ContainsFunc(passEnv, func(pattern string) bool {
			ok, _ := path.Match(pattern, name) // a malformed pattern matches nothing
			return ok
		})
		isLocale := localeVariable.MatchString(name) || textVariable.MatchString(name)
		return isLocale && !passed
	}
	out := slices.DeleteFunc(slices.Clone(environ), describesHost)
	if launch.ParseEnv(out)["LANG"] == "" {
		out = append(out, "LANG="+defaultLocale)
	}
	return out
}

// checkLocale deals with locales that this host lacks. The C library would silently use ASCII instead, in which Java
// turns other characters into "?". If the job has asked for one, the launch fails, so that another worker is tried.
// Otherwise the process gets the default locale.
func (c *command) checkLocale(usesSpark bool) error {
	own, all := launch.ParseEnv(c.env), launch.ParseEnv(slices.Concat(c.inherited, c.env))
	if all["LOCPATH"] != "" { // the process brings its own locales
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		overridden := all["LC_ALL"] != "" && name != "LC_ALL"
		if overridden || !localeVariable.MatchString(name) || hasLocale(all[name]) {
			continue
		}
		// spark-submit may have forwarded the single categories, such as LC_PAPER, from a desktop.
		mayBeForwarded := usesSpark && name != "LANG" && name != "LC_ALL"
		if own[name] != "" && !mayBeForwarded {
			return fmt.Errorf("this worker lacks the locale %.64q of the job's %s; install it on the workers, "+
				"or omit %[2]s to get %s", own[name], name, defaultLocale)
		}
		c.env = append(slices.Clip(c.env), name+"="+defaultLocale)
		c.warnings = append(c.warnings, fmt.Sprintf("this worker lacks the locale %.64q, so %s is %s",
			all[name], name, defaultLocale))
	}
	return nil
}

// hasLocale reports whether the host has a locale, or cannot list its locales, as with musl.
func hasLocale(name string) bool {
	if slices.Contains([]string{"", "C", "POSIX", defaultLocale}, name) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), localeTimeout)
	defer cancel()
	list, err := exec.CommandContext(ctx, "/usr/bin/locale", "-a").Output()
	// glibc lists de_DE.UTF-8 as de_DE.utf8.
	language, charset, hasCharset := strings.Cut(name, ".")
	listed := name
	if hasCharset {
		listed = language + "." + strings.ToLower(strings.ReplaceAll(charset, "-", ""))
	}
	installed := strings.Fields(string(list))
	return err != nil || slices.Contains(installed, name) || slices.Contains(installed, listed)
}
