package fliptest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
)

// maxFlips bounds the flips per file, because a check may start a whole daemon.
// Packages statefile and recordlog test every byte of their formats.
const maxFlips = 32

// Check runs while one byte of the file at path is corrupt. It returns an error
// if the code under test mishandles the file.
type Check func(path string) error

// Rules maps disjoint [filepath.Match] patterns, relative to the data directory,
// to checks. A nil Check exempts a file or a whole directory.
type Rules map[string]Check

// Run flips evenly spaced bytes of each regular file under dir, one at a time,
// runs the file's check and restores the file. A non-empty file without a rule
// is an error, and so is a check that never ran.
func Run(dir string, rules Rules) error {
	var errs []error
	var flips []func() error // deferred, because a check may rewrite other files
	unused := maps.Clone(rules)
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		pattern, found := rules.match(name)
		if d.IsDir() && found {
			return fs.SkipDir
		}
		if !d.Type().IsRegular() {
			return nil
		}
		path := filepath.Join(dir, name)
		content, err := os.ReadFile(path)
		switch {
		case len(content) == 0:
		case !found:
			errs = append(errs, fmt.Errorf("%s has no corruption rule; add one to this test and to docs/internals/formats", name))
		case rules[pattern] != nil:
			delete(unused, pattern)
			flips = append(flips, func() error {
				return errors.Join(flipEach(path, content, rules[pattern]), os.WriteFile(path, content, 0o600))
			})
		}
		return err
	})
	for _, flip := range flips {
		errs = append(errs, flip())
	}
	for pattern, check := range unused {
		if check != nil {
			errs = append(errs, fmt.Errorf("rule %s matches no file", pattern))
		}
	}
	return errors.Join(append(errs, err)...)
}

func (r Rules) match(name string) (pattern string, found bool) {
	for pattern := range r {
		if ok, _ := filepath.Match(pattern, name); ok { // Run reports a malformed pattern as unused
			return pattern, true
		}
	}
	return "", false
}

// flipEach flips the lowest bit, which usually keeps digits and letters valid
// and is therefore the hardest change for a parser to notice.
func flipEach(path string, content []byte, check Check) error {
	for i := len(content) - 1; i >= 0; i -= len(content)/maxFlips + 1 {
		corrupt := bytes.Clone(content)
		corrupt[i] ^= 1
		if err := os.WriteFile(path, corrupt, 0o600); err != nil {
			return err
		}
		if err := check(path); err != nil {
			return fmt.Errorf("%s with byte %d flipped: %w", path, i, err)
		}
	}
	return nil
}

// Rejected returns a Check that requires load to fail with an error that
// contains the file's path and the text repair.
func Rejected(repair string, load func(path string) error) Check {
	return func(path string) error {
		err := load(path)
		if err == nil {
			return errors.New("the corrupt file was accepted")
		}
		if text := err.Error(); !strings.Contains(text, path) || !strings.Contains(text, repair) {
			return fmt.Errorf("error does not contain the path and %q: %w", repair, err)
		}
		return nil
	}
}
