package main

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Weights of recent tests. A test's share of the time is inversely proportional to its weight.
const (
	// halfShareAge is the age, in commits, at which a change gets half the share of the newest.
	halfShareAge = 20
	// unchangedWeight applies to a test whose file has changed only outside its function.
	unchangedWeight = 10
)

// A test whose function changed in the last freshAge commits may use freshBudgets times the budget.
const (
	freshAge     = 10
	freshBudgets = 3
)

var testName = regexp.MustCompile(`^(Test|Fuzz)([^a-z]|$)`)

// test is a top-level test function and the results of its runs.
type test struct {
	dir, file, name string // dir and file are relative to the working directory
	first, last     int    // lines of the function
	weight          int
	fresh           bool // see freshAge

	runs, failures int
	spent          time.Duration
	skipped, busy  bool
}

func (t *test) String() string { return t.dir + "." + t.name }

// output runs a command and returns the lines of its stdout.
func output(ctx context.Context, argv ...string) ([]string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, stderr.String())
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), nil
}

// findTests lists the tests in packages that need no build tag and whose names match only.
func findTests(ctx context.Context, packages []string, only *regexp.Regexp) ([]*test, error) {
	const format = `{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}` +
		`{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}`
	paths, err := output(ctx, append([]string{"go", "list", "-find", "-f", format}, packages...)...)
	if err != nil {
		return nil, err
	}
	root, err := filepath.Abs(".")
	if err != nil {
		return nil, err
	}
	var tests []*test
	for _, path := range paths {
		path = strings.TrimPrefix(path, root+"/")
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv != nil || f.Name.Name == "TestMain" {
				continue
			}
			if name := f.Name.Name; testName.MatchString(name) && only.MatchString(name) {
				tests = append(tests, &test{
					dir: filepath.Dir(path), file: path, name: name, weight: 1,
					first: positions.Position(f.Pos()).Line, last: positions.Position(f.End()).Line,
				})
			}
		}
	}
	return tests, nil
}

// keepRecent returns the tests in files that are uncommitted or changed in the last n commits, and
// weights them. It needs no upstream branch, which a fresh clone of main cannot be compared with.
func keepRecent(ctx context.Context, tests []*test, n int) ([]*test, error) {
	log, err := output(ctx, "git", "log", "-n", fmt.Sprint(n), "--format=commit %H", "--name-only")
	if err != nil {
		return nil, err
	}
	modified, err := output(ctx, "git", "diff", "--name-only", "HEAD")
	if err != nil {
		return nil, err
	}
	untracked, err := output(ctx, "git", "ls-files", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	// ages maps commits and files to their distance from the work tree, in commits.
	ages, age := map[string]int{}, 0
	for _, line := range slices.Concat(modified, untracked, log) {
		if hash, ok := strings.CutPrefix(line, "commit "); ok {
			age++
			ages[hash] = age
		} else if _, seen := ages[line]; !seen {
			ages[line] = age
		}
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { _, changed := ages[t.file]; return !changed })
	blames := map[string][]string{}
	for _, t := range tests {
		if slices.Contains(untracked, t.file) {
			t.weight, t.fresh = halfShareAge, true
			continue
		}
		if blames[t.file] == nil {
			if blames[t.file], err = output(ctx, "git", "blame", "-s", "-l", "--root", "--", t.file); err != nil {
				return nil, err
			}
		}
		t.weight = unchangedWeight * (halfShareAge + ages[t.file])
		for _, line := range blames[t.file][t.first-1 : t.last] {
			hash, _, _ := strings.Cut(line, " ")
			if age, recent := ages[hash]; recent || strings.Trim(hash, "0") == "" { // zeros mean uncommitted
				t.weight = min(t.weight, halfShareAge+age)
			}
		}
		t.fresh = t.weight <= halfShareAge+freshAge
	}
	return tests, nil
}
