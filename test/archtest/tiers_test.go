package archtest

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/support/testtier"
)

// The check reads the go test commands from make -n, so the Makefiles are the only definition of the tiers.
func TestTiers_RunEveryTestOnce(t *testing.T) {
	testtier.Long(t)
	checkAll := tierCommands(t, "check-all")
	elsewhere := slices.Concat(tierCommands(t, "nightly"), benchmarkCommands(t))
	for dir := range testsByDir(t) {
		for _, test := range parseTests(t, dir) {
			if problem := tierProblem(test, checkAll, elsewhere); problem != "" {
				t.Errorf("%s.%s %s", dir, test.name, problem)
			}
		}
	}
}

func TestTiers_DetectMissingAndRepeatedTests(t *testing.T) {
	checkAll := parseGoTests("step", `
		gotestsum --format pkgname -- -count=1 -short -skip ^TestSim ./... 2>&1 | tee ./log
		go test -run '^(TestLong|TestSized|TestTwice)$' ./a
		go test -race ./...`)
	elsewhere := parseGoTests("step", `
		HEARTH_TEST_TIMED=1 go test ./a
		go test -tags e2e,spark -run '^TestChaos$/' ./a/...`)
	tagged, _ := constraint.Parse("//go:build e2e && spark") // it is valid
	for _, tc := range []struct {
		test testFunc
		want string
	}{
		{testFunc{dir: "a", name: "TestShort"}, ""},
		{testFunc{dir: "a", name: "TestLong", long: true}, ""},
		{testFunc{dir: "a", name: "TestSized", sized: true}, ""},
		{testFunc{dir: "a", name: "TestSlow", nightly: true}, ""},
		{testFunc{dir: "a/b", name: "TestChaos", tags: tagged}, ""},
		{testFunc{dir: "a", name: "TestTwice"}, "is repeated"},
		{testFunc{dir: "a", name: "TestSimForgotten"}, "is in no tier"},
		{testFunc{dir: "b", name: "TestLong", long: true}, "is in no tier"},
		{testFunc{dir: "b", name: "TestSlow", nightly: true}, "is in no tier"},
		{testFunc{dir: "a", name: "TestTagged", tags: tagged}, "is in no tier"},
		{testFunc{dir: "b", name: "TestSized", sized: true}, "never runs at its long size"},
	} {
		got := tierProblem(tc.test, checkAll, elsewhere)
		if !strings.HasPrefix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s.%s: got %q, want %q", tc.test.dir, tc.test.name, got, tc.want)
		}
	}
}

// tierProblem says what is wrong with the commands that run a test, or returns "".
func tierProblem(test testFunc, checkAll, elsewhere []goTest) string {
	var short, long []string // the steps that run the test with and without -short
	for _, command := range checkAll {
		switch {
		case command.race || !command.runs(test): // the race detector repeats tests on purpose
		case command.short:
			short = append(short, command.step)
		default:
			long = append(long, command.step)
		}
	}
	steps := slices.Concat(short, long)
	onceAtEachSize := test.sized && len(short) == 1 && len(long) == 1
	runsElsewhere := slices.ContainsFunc(elsewhere, func(command goTest) bool {
		// The timed steps repeat check-all, and must not hide that a test has dropped out of it.
		return command.runs(test) && command.timed == test.nightly
	})
	switch {
	case len(steps) == 0 && !runsElsewhere:
		return "is in no tier: select it in a step of the Makefile"
	case len(steps) > 1 && !onceAtEachSize:
		return fmt.Sprintf("is repeated: the steps %q of make check-all all run it", steps)
	case test.sized && len(short) > 0 && len(long) == 0:
		return "never runs at its long size in make check-all"
	}
	return ""
}

// testFunc is a test or a fuzz target.
type testFunc struct {
	dir, name string
	tags      constraint.Expr // nil if its file is always built
	long      bool            // it calls testtier.Long or testtier.Real
	sized     bool            // it calls testtier.Size
	nightly   bool            // it calls testtier.Nightly
}

// parseTests returns the tests of a directory, whatever their build tags. It fails t if a helper
// chooses the tier, because tools/long-tests.sh reads only the tests themselves.
func parseTests(t *testing.T, dir string) (tests []testFunc) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(root, dir, "*_test.go")) // the pattern is valid
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			test := testFunc{dir: dir, tags: buildConstraint(file)}
			test.readTier(decl)
			if f, ok := decl.(*ast.FuncDecl); ok && isTest(f) {
				test.name = f.Name.Name
				tests = append(tests, test)
			} else if test.long || test.sized || test.nightly {
				t.Errorf("%s: call testtier.Long, Real, Size and Nightly in the test itself, not in a helper", path)
			}
		}
	}
	return tests
}

func isTest(f *ast.FuncDecl) bool {
	name := f.Name.Name
	if f.Recv != nil || name == "TestMain" {
		return false
	}
	return strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz")
}

func buildConstraint(file *ast.File) constraint.Expr {
	if len(file.Comments) == 0 {
		return nil
	}
	expr, _ := constraint.Parse(file.Comments[0].List[0].Text) // nil for any other comment
	return expr
}

// readTier records which functions of package testtier a declaration uses.
func (test *testFunc) readTier(decl ast.Decl) {
	for node := range ast.Preorder(decl) {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		switch types.ExprString(selector) {
		case "testtier.Long", "testtier.Real":
			test.long = true
		case "testtier.Size":
			test.sized = true
		case "testtier.Nightly":
			test.nightly = true
		}
	}
}

// goTest is a go test command in the recipe of a step.
type goTest struct {
	step               string
	packages, tags     []string
	run, skip          *regexp.Regexp // nil without the flag
	short, race, timed bool
}

// runs reports whether the command selects the test, and the test then does not skip itself for its tier.
func (c goTest) runs(test testFunc) bool {
	hasTag := func(tag string) bool { return tag == "linux" || slices.Contains(c.tags, tag) }
	hasPackage := func(pattern string) bool { return pattern == "..." || matches(pattern, test.dir) }
	switch {
	case !slices.ContainsFunc(c.packages, hasPackage):
		return false
	case test.tags != nil && !test.tags.Eval(hasTag):
		return false
	case test.long && c.short, test.nightly && !c.timed:
		return false
	case c.skip != nil && c.skip.MatchString(test.name):
		return false
	}
	return c.run == nil || c.run.MatchString(test.name)
}

var (
	goTestCommand = regexp.MustCompile(`(?m)^(.*?)(?:\bgo test|/?gotestsum .*? --) (.*)`)
	shellWord     = regexp.MustCompile(`'[^']*'|\S+`)
)

// parseGoTests returns the go test commands in the output of make -n.
func parseGoTests(step, recipes string) (commands []goTest) {
	for _, m := range goTestCommand.FindAllStringSubmatch(strings.ReplaceAll(recipes, "\\\n", " "), -1) {
		environment, words := m[1], shellWord.FindAllString(m[2], -1)
		if pipe := slices.Index(words, "|"); pipe >= 0 {
			words = words[:pipe]
		}
		c := goTest{step: step, timed: strings.Contains(environment, "HEARTH_TEST_TIMED=1")}
		for i, word := range words {
			switch word {
			case "-short":
				c.short = true
			case "-race":
				c.race = true
			case "-tags":
				c.tags = strings.Split(words[i+1], ",")
			case "-run", "-test.run":
				c.run = topLevelPattern(words[i+1])
			case "-skip":
				c.skip = topLevelPattern(words[i+1])
			}
			if pattern, ok := strings.CutPrefix(word, "./"); ok {
				c.packages = append(c.packages, pattern)
			}
		}
		commands = append(commands, c)
	}
	return commands
}

// topLevelPattern compiles the argument of -run or -skip, without the part for subtests.
func topLevelPattern(word string) *regexp.Regexp {
	pattern, _, _ := strings.Cut(strings.Trim(word, "'"), "/")
	return regexp.MustCompile(pattern)
}

// tierCommands returns the go test commands of all steps of a tier.
func tierCommands(t *testing.T, tier string) (commands []goTest) {
	t.Helper()
	for _, step := range tierSteps(t, tier) {
		commands = append(commands, parseGoTests(step, recipes(t, step))...)
	}
	return commands
}

// tierSteps returns the steps that make runs for a tier.
func tierSteps(t *testing.T, tier string, parameters ...string) []string {
	t.Helper()
	m := regexp.MustCompile(`tools/run-steps.sh --parameters='.*' (?:--one-tree )?` + tier + ` (.*)`).FindStringSubmatch(recipes(t, append(parameters, tier)...))
	if m == nil {
		t.Fatalf("make %s does not call tools/run-steps.sh", tier)
	}
	return strings.Fields(m[1])
}

// benchmarkCommands returns the go test commands of test/bench, whose tests are measurements.
func benchmarkCommands(t *testing.T) []goTest {
	t.Helper()
	makefile, err := os.ReadFile(filepath.Join(root, "test/bench/Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-C", "test/bench"}
	for _, m := range regexp.MustCompile(`(?m)^([a-z]+):.* ## `).FindAllSubmatch(makefile, -1) {
		args = append(args, string(m[1]))
	}
	return parseGoTests("bench", recipes(t, args...))
}

func recipes(t *testing.T, args ...string) string {
	t.Helper()
	out, err := dryRun(args...)
	if err != nil {
		t.Fatalf("make -n %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}
