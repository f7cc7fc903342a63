package model

import (
	"regexp"
	"strings"
)

// wheelOption is Hearth's addition to pip's format for a Wheel. Such lines come first in Python.Requirements, so
// that one text describes an environment wherever it is stored: in a spec, a Spark property or a variable.
const wheelOption = "--uploaded-wheel"

// wheelLine captures the fields of a Wheel.
var wheelLine = regexp.MustCompile(`^` + wheelOption + ` (\w[\w.+!-]{0,200}\.whl) ([0-9a-f]{64})(?: ; (.+))?(?:\n|$)`)

// Wheel is a Python package that the submitter has uploaded to the masters, such as their own project. Workers
// install it without its dependencies, which the other lines of the requirements must name.
type Wheel struct {
	File   string // such as shop-0.1.0-py3-none-any.whl
	SHA256 string // lower-case hexadecimal
	Marker string // an environment marker (PEP 508) that selects the workers which install it, or ""
}

// String returns the wheel's line in Python.Requirements.
func (w Wheel) String() string {
	line := wheelOption + " " + w.File + " " + w.SHA256
	if w.Marker != "" {
		line += " ; " + w.Marker
	}
	return line
}

// Package returns the name of the package, as the file's name spells it.
func (w Wheel) Package() string {
	name, _, _ := strings.Cut(w.File, "-")
	return name
}

// Artifact returns the uploaded file.
func (w Wheel) Artifact() Artifact { return Artifact{Name: w.File, SHA256: w.SHA256} }

// CutWheels splits the requirements into the uploaded wheels and the rest, which it does not read. It accepts nil.
func (p *Python) CutWheels() (wheels []Wheel, rest string) {
	if p == nil {
		return nil, ""
	}
	rest = p.Requirements
	for m := wheelLine.FindStringSubmatch(rest); m != nil; m = wheelLine.FindStringSubmatch(rest) {
		wheels = append(wheels, Wheel{File: m[1], SHA256: m[2], Marker: m[3]})
		rest = rest[len(m[0]):]
	}
	return wheels, rest
}

// Artifacts returns the files of the uploaded wheels. It accepts nil.
func (p *Python) Artifacts() (artifacts []Artifact) {
	wheels, _ := p.CutWheels()
	for _, w := range wheels {
		artifacts = append(artifacts, w.Artifact())
	}
	return artifacts
}

// AllArtifacts returns the files that a worker downloads for a process: the uploaded wheels and Artifacts.
func (s *ProcessSpec) AllArtifacts() []Artifact { return append(s.Python.Artifacts(), s.Artifacts...) }
