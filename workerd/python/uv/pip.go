package uv

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

var (
	packageName   = regexp.MustCompile(`^[\w.-]+`)
	packageOption = regexp.MustCompile(`\s-(-[a-z]|C)`)
	// remotePackage matches a package in Git or behind another URL, which uv cannot make editable.
	remotePackage = regexp.MustCompile(`^([\w.\[\], -]+@\s*)?(git\+|https?:)`)
)

// pipFile is a requirements file, translated for uv. uv rejects or ignores some of what pip accepts.
type pipFile struct {
	packages, constraints, overrides []string
	// options are the lines that uv reads from the file, and flags the options that work only as arguments.
	options, flags []string
	sources
}

// parsePip returns the zero value for a pylock.toml. p must be valid.
func parsePip(p *model.Python) (f pipFile) {
	if p.IsPylock() {
		return f
	}
	_, rest := p.CutWheels()
	for _, line := range model.RequirementLines(model.UnpackHashes(rest)) {
		options, _ := model.PipOptions(line)
		if options == nil {
			f.addPackage(line)
		}
		for _, o := range options {
			f.addOption(o)
		}
	}
	if f.noIndex { // the user has copied a lock's packages to --find-links
		f.bindings = nil
	}
	return f
}

func (f *pipFile) addPackage(line string) {
	var options []model.PipOption
	if at := packageOption.FindStringIndex(line); at != nil {
		var err error
		options, err = model.PipOptions(line[at[0]+1:])
		if err == nil { // otherwise uv reports it
			line = line[:at[0]]
		}
	}
	words := []string{line}
	for _, o := range options {
		switch o.Name {
		case "--hash":
			words = append(words, "--hash="+o.Value)
		case "--index-url", "--extra-index-url", "--find-links":
			_, marker, _ := strings.Cut(line, ";")
			b := binding{packageName.FindString(line), strings.TrimSpace(marker), indexOf(o)}
			if namedPackage.MatchString(line) && !slices.Contains(f.bindings, b) {
				f.bindings = append(f.bindings, b)
			}
		case "--config-settings":
			f.flags = append(f.flags, "--config-settings-package="+packageName.FindString(line)+":"+o.Value)
		}
	}
	f.packages = append(f.packages, strings.Join(words, " "))
}

func (f *pipFile) addOption(o model.PipOption) {
	switch o.Name {
	case model.ConstrainOption:
		f.constraints = append(f.constraints, o.Value)
	case model.OverrideOption:
		f.overrides = append(f.overrides, o.Value)
	case "--editable":
		if remotePackage.MatchString(o.Value) {
			f.addPackage(o.Value)
		} else {
			f.addPackage("-e " + o.Value)
		}
	case "--constraint":
		f.packages = append(f.packages, "-c "+o.Value)
	case "--index-url", "--extra-index-url", "--find-links", "--no-index":
		f.add(o)
	case "--no-binary", "--only-binary":
		for name := range strings.SplitSeq(o.Value, ",") {
			f.options = append(f.options, o.Name+" "+name)
		}
	case "--trusted-host":
		f.flags = append(f.flags, "--allow-insecure-host="+o.Value)
	case "--pre", "--all-releases":
		f.flags = append(f.flags, "--prerelease=allow")
	}
}
