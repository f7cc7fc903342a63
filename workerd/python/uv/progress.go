package uv

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// FirstTryFile gets the stderr of the part of Tool.Resolve whose failure is no error. It serves only Building.
const FirstTryFile = "first-try.txt"

var (
	// buildLine captures the step, the package and the version in uv's report of a source build. A package from a URL
	// has no version there, and the URL may hold a password.
	buildLine = regexp.MustCompile(`(?m)^ +(Building|Built) ([\w.-]{1,64})(?:==([\w.!+]{1,32})$| @ )`)
	// progressLine matches what `uv pip install` prints about the steps that succeed.
	progressLine = regexp.MustCompile(`(?m)^(Using Python |(Resolved|Prepared|Installed|Uninstalled) \d+ package|` +
		`(Audited|Checked) |Downloading \S+ \(| Download(ed|ing) \S+$| {3}(Building|Updating) |` +
		` {4}Updated | {6}Built | [-+~] [\w.-]+(==| @ )).*\n`)
)

// Building returns "building numpy 1.26.4 from source" for the stderr of a running Command, or "" if uv builds nothing.
func Building(stderr string) string {
	var packages []string
	for _, m := range buildLine.FindAllStringSubmatch(stderr, -1) {
		name := strings.TrimSpace(m[2] + " " + m[3])
		packages = slices.DeleteFunc(packages, func(other string) bool { return other == name })
		if m[1] == "Building" {
			packages = append(packages, name)
		}
	}
	if len(packages) == 0 {
		return ""
	}
	const mostNamed = 3
	return "building " + model.JoinFirst(packages, mostNamed) + " from source"
}

// WithoutProgress returns the errors and warnings in the stderr of a Command.
func WithoutProgress(stderr string) string { return progressLine.ReplaceAllString(stderr, "") }
