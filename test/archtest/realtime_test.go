package archtest

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// realTime matches the calls that depend on the machine's speed, unless time is virtual.
	realTime = regexp.MustCompile(`^(testscript\.Run|time\.(After|AfterFunc|Sleep|NewTimer|NewTicker|Tick|Since)` +
		`|context\.With(Timeout|Deadline)|\w*\.Set(Read|Write)?Deadline)$`)
	// exempt matches the calls that start virtual time, or keep a test out of make test.
	exempt = regexp.MustCompile(`^(synctest\.Test|leaktest\.Bubble|rapid\.SyncTest|testcluster\.Run\w*|testtier\.(Real|Long))$`)
)

// A real deadline in make test would fail on a busy machine. The check follows a package's test helpers by name.
func TestShortTests_UseNoRealTime(t *testing.T) {
	for dir := range testsByDir(t) {
		uses := namesUsed(t, filepath.Join(root, dir))
		for _, test := range slices.Sorted(maps.Keys(uses)) {
			if !strings.HasPrefix(test, "Test") && !strings.HasPrefix(test, "Fuzz") || test == "TestMain" || strings.HasPrefix(test, "TestSim") {
				continue
			}
			if path := reach(uses, test, realTime, map[string]bool{}); path != "" && reach(uses, test, exempt, map[string]bool{}) == "" {
				t.Errorf("%s: %s: use leaktest.Bubble, or call testtier.Real", dir, path)
			}
		}
	}
}

// reach returns a chain of uses from name to one that matches, or "".
func reach(uses map[string][]string, name string, match *regexp.Regexp, seen map[string]bool) string {
	if seen[name] {
		return ""
	}
	if seen[name] = true; match.MatchString(name) {
		return name
	}
	for _, next := range uses[name] {
		if path := reach(uses, next, match, seen); path != "" {
			return name + " > " + path
		}
	}
	return ""
}

// namesUsed returns what each function in the test files of dir calls: f, pkg.F or .method. It skips files that
// need a build tag.
func namesUsed(t *testing.T, dir string) map[string][]string {
	t.Helper()
	uses := map[string][]string{}
	files, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
	for _, path := range files {
		if built, _ := build.Default.MatchFile(dir, filepath.Base(path)); !built {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil {
				uses[f.Name.Name] = calls(f)
			} else if ok && !f.Name.IsExported() { // exported methods share their names with the product's
				uses["."+f.Name.Name] = append(uses["."+f.Name.Name], calls(f)...)
			}
		}
	}
	return uses
}

func calls(f *ast.FuncDecl) (names []string) {
	for n := range ast.Preorder(f) {
		if call, ok := n.(*ast.CallExpr); ok {
			names = append(names, types.ExprString(call.Fun))
			if method, ok := call.Fun.(*ast.SelectorExpr); ok {
				names = append(names, "."+method.Sel.Name)
			}
		}
	}
	return names
}
