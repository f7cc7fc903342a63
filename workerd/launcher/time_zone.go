//go:build linux

package launcher

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
)

// zoneDir is in the directory of a process whose host lacks the rules of its time zone.
const zoneDir = ".hearth-zoneinfo"

// applyTimeZone sets TZ to the first of the job's own TZ, the zone of its spec and the worker's TZ, in its canonical
// spelling. dir is the process's directory.
//
// The C library silently takes a zone for UTC if the host lacks its file, as small images do. The process then gets
// a directory of its own, in which the rules that this binary embeds fill only the host's gaps.
func (c *command) applyTimeZone(specZone, dir string) error {
	inherited, own := launch.ParseEnv(c.inherited), launch.ParseEnv(c.env)
	value, isOwn := own[timezone.Variable]
	whose := "the job's"
	if !isOwn {
		value, whose = cmp.Or(specZone, inherited[timezone.Variable]), "the worker's"
		if value == "" {
			return nil
		}
	}
	zone, err := timezone.ParseVariable(value)
	if err != nil {
		return fmt.Errorf("%s TZ: %w", whose, err)
	}
	c.env = append(slices.Clip(c.env), timezone.Variable+"="+zone)
	workersDir := cmp.Or(inherited["TZDIR"], timezone.HostDir)
	if names := zonesToSupply(zone, cmp.Or(own["TZDIR"], workersDir)); len(names) > 0 {
		c.env, c.files = append(c.env, "TZDIR="+filepath.Join(dir, zoneDir)), slices.Clip(c.files)
		for _, name := range names {
			// Not from the job's own TZDIR, which the worker would read with rights that the job lacks.
			rules, _ := timezone.RulesIn(name, workersDir) // it is at least embedded
			c.files = append(c.files, model.File{Name: path.Join(zoneDir, name), Mode: 0o600, Data: rules})
		}
	}
	return nil
}

// zonesToSupply returns the zones that a process needs in place of the host's directory, if any.
func zonesToSupply(zone, hostDir string) []string {
	if _, err := os.Stat(filepath.Join(hostDir, zone)); err == nil || zone == timezone.UTC {
		return nil
	}
	if _, err := timezone.Rules(zone); err != nil { // such as JST-9, which states its own rules
		return nil
	}
	// Ubuntu lacks only old names such as US/Eastern. TZDIR must not hide its other zones from the program.
	if entries, _ := os.ReadDir(hostDir); len(entries) > 0 {
		return timezone.Names()
	}
	return []string{zone}
}
