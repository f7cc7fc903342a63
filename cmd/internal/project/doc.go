// Package project turns a directory on the user's machine into the archive that a job or a Spark session gets
// (ADR 0045). The directory's dependencies are the business of package requirements.
//
//   - rules.go decides which files stay on this machine, and git.go which of them Git ignores.
//   - listing.go applies the rules to a directory, and size.go finds what is too large. exclude.go has --exclude.
//   - archive.go writes the archive, to which packages.go adds the project's own Python packages.
//   - version.go describes an archive for a notebook, and scan.go finds what has changed since.
//   - program.go checks modules and notebooks, which run.py runs.
//   - sitecustomize.py makes the project importable in each Python process.
//   - changes.py makes a UDF fail if it opens an outdated file.
package project
