// Command dist generates release files for "make -C deploy package": man pages, shell completions, OCI images
// and checksums. Its output is reproducible.
//
// nfpm builds the deb and rpm packages from deploy/package. Tests with the build tag "packages"
// install them, and run a job on each kind of package.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"
)

// epochVariable holds the Unix time used for all timestamps. See
// https://reproducible-builds.org/specs/source-date-epoch.
const epochVariable = "SOURCE_DATE_EPOCH"

func main() {
	if err := run(os.Args[1:], os.Getenv, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

var errUsage = errors.New("usage: dist manual -version V -configuration FILE DIR | " +
	"dist image -version V -arch A -binary FILE -licenses FILE OUT | dist sums DIR")

// run executes one subcommand.
func run(args []string, getenv func(string) string, stderr io.Writer) error {
	if len(args) == 0 {
		return errUsage
	}
	fs := flag.NewFlagSet("dist "+args[0], flag.ContinueOnError)
	fs.SetOutput(stderr)
	version := fs.String("version", "", "version to stamp")
	arch := fs.String("arch", "", "GOARCH of the binary")
	licenses := fs.String("licenses", "", "path of the third-party licenses")
	binary := fs.String("binary", "", "path of the hearth binary")
	configuration := fs.String("configuration", "", "path of the Markdown configuration reference")
	if err := fs.Parse(args[1:]); err != nil {
		return err
	}
	if fs.NArg() != 1 {
		return errUsage
	}
	out := fs.Arg(0)
	if args[0] == "sums" {
		return writeSums(out)
	}
	seconds, err := strconv.ParseInt(getenv(epochVariable), 10, 64)
	if err != nil {
		return fmt.Errorf("read %s: %w", epochVariable, err)
	}
	at := time.Unix(seconds, 0).UTC()
	if err := checkVersion(*version); err != nil {
		return err
	}
	switch args[0] {
	case "manual":
		return writeManual(out, *version, *configuration, at)
	case "image":
		return writeImage(out, image{version: *version, arch: *arch, binary: *binary, licenses: *licenses, at: at})
	}
	return errUsage
}

// checkVersion rejects versions that dpkg would not install, such as "(devel)", which Go reports
// when it finds no VCS information.
func checkVersion(v string) error {
	if v == "" || v[0] < '0' || v[0] > '9' {
		return fmt.Errorf("invalid package version %q; "+
			"build from a git clone, not a linked worktree or source tarball", v)
	}
	return nil
}
