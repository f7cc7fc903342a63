package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// elapsed matches the usual ways to write a measured duration.
	elapsed = regexp.MustCompile(`^(time\.Since\(.*\)|took|\w+\.Took)$`)
	// hangLimit matches the limits that only guard against hanging.
	hangLimit = regexp.MustCompile(`^(testTimeout|waitTimeout|defaultTimeout|e2e\.SettleWithin)$`)
	// seeding matches the variables and functions that take a seed.
	seeding = regexp.MustCompile(`(?i)^(\w*seed|rand\.New(Source|PCG))$`)
	// unrepeatable matches the sources of a seed that differs in each run.
	unrepeatable = regexp.MustCompile(`time\.Now\(\)|\brand\.(N|U?[Ii]nt\d*N?)\(`)
	// nightlyOnly matches the tests that neither make ci nor make check-all runs.
	nightlyOnly = regexp.MustCompile(`test/bench/|test/e2e/chaos/|(soak|stats)_test\.go$`)
)

// The gate must give the same result on a busy machine and in every run. This finds only the obvious mistakes.
func TestGateTests_AssertNoSpeedAndFixTheirSeeds(t *testing.T) {
	for dir := range testsByDir(t) {
		files, _ := filepath.Glob(filepath.Join(root, dir, "*_test.go")) // the pattern is valid
		for _, path := range slices.DeleteFunc(files, nightlyOnly.MatchString) {
			for _, problem := range unreliable(t, path, nil) {
				t.Error(problem)
			}
		}
	}
}

func TestUnreliable_FindsLimitsAndSeeds(t *testing.T) {
	for body, want := range map[string]int{
		`testtier.Real(t); if time.Since(x) > limit { t.Errorf("slow") }`:                 1,
		`testtier.Real(t); if err != nil || r.Took >= limit { t.Fatal("slow") }`:          1,
		`testtier.Real(t); if time.Since(x) > limit { testtier.Timed(t).Errorf("slow") }`: 0,
		`testtier.Real(t); if time.Since(x) < limit { t.Errorf("early") }`:                0,
		`if time.Since(x) > limit { t.Errorf("slow in virtual time") }`:                   0,
		`seed := uint64(time.Now().UnixNano())`:                                           1,
		`rnd := rand.New(rand.NewPCG(rand.Uint64(), 0))`:                                  1,
		`rnd := rand.New(rand.NewSource(testtier.FirstSeed(t)))`:                          0,
	} {
		if got := unreliable(t, "x_test.go", "package x; func TestX() {"+body+"}"); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", body, got, want)
		}
	}
}

// unreliable returns a file's unrepeatable seeds and its upper limits on real time. If src is nil, it reads path.
func unreliable(t *testing.T, path string, src any) (problems []string) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		called := calls(f)
		if slices.Contains(called, "testtier.Nightly") {
			continue
		}
		realClock := strings.Contains(path, "test/e2e/") || slices.Contains(called, "testtier.Real")
		for n := range ast.Preorder(f) {
			at := positions.Position(n.Pos())
			if takesUnrepeatableSeed(n) {
				problems = append(problems, at.String()+": the seed differs in each run: use testtier.FirstSeed")
			}
			if check, ok := n.(*ast.IfStmt); ok && realClock && limitsElapsed(check.Cond) && fails(check.Body) {
				problems = append(problems, at.String()+": a busy machine can miss this limit: use testtier.Timed")
			}
		}
	}
	return problems
}

func takesUnrepeatableSeed(n ast.Node) bool {
	var target ast.Expr
	var values []ast.Expr
	switch n := n.(type) {
	case *ast.AssignStmt:
		target, values = n.Lhs[0], n.Rhs
	case *ast.CallExpr:
		target, values = n.Fun, n.Args
	default:
		return false
	}
	return seeding.MatchString(types.ExprString(target)) &&
		slices.ContainsFunc(values, func(v ast.Expr) bool { return unrepeatable.MatchString(types.ExprString(v)) })
}

// limitsElapsed reports whether cond contains "elapsed > limit".
func limitsElapsed(cond ast.Expr) bool {
	for n := range ast.Preorder(cond) {
		b, ok := n.(*ast.BinaryExpr)
		if !ok || b.Op != token.GTR && b.Op != token.GEQ {
			continue
		}
		if elapsed.MatchString(types.ExprString(b.X)) && !hangLimit.MatchString(types.ExprString(b.Y)) {
			return true
		}
	}
	return false
}

// fails reports whether body fails the test in every tier.
func fails(body *ast.BlockStmt) bool {
	for n := range ast.Preorder(body) {
		if call, ok := n.(*ast.CallExpr); ok {
			name := types.ExprString(call.Fun)
			if strings.HasPrefix(name, "t.Error") || strings.HasPrefix(name, "t.Fatal") {
				return true
			}
		}
	}
	return false
}
