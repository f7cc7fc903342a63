package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// maxOperands is the most tests that one condition may chain.
const maxOperands = 4

// No linter has these rules. Tests and their harnesses are exempt.
func TestProductCode_HasPlainConditions(t *testing.T) {
	checked := 0
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := path != "." && strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && (hidden || path == "test" || path == "tools") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return err
		}
		checked++
		for _, finding := range denseConditions(t, path, source) {
			t.Error(finding)
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}

func TestDenseConditions_FindsEachKind(t *testing.T) {
	for statement, want := range map[string]string{
		"if a && b || c {}":               "mixes && and ||",
		"x := a && !(b || c)":             "mixes && and ||",
		"x := f(a || b && c) && d":        "mixes && and ||",
		"x := a && b && c && d && e":      "chains 5 tests",
		"if n++; n > 1 {}":                "own line",
		"if f(); a {}":                    "own line",
		"if x, err = f(); err != nil {}":  "own line",
		"switch s.x = f(); {}":            "own line",
		"if x, ok := m[k]; ok && x {}":    "",
		"if _, err = f(); err != nil {}":  "",
		"x := a || b || c || d":           "",
		"switch { case a && b, c && d: }": "",
	} {
		got := strings.Join(denseConditions(t, "x.go", []byte("package p; func _() { "+statement+" }")), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", statement, got, want)
		}
	}
}

// denseConditions describes each condition of a hand-written file that should be split or named.
func denseConditions(t *testing.T, path string, source []byte) (findings []string) {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if ast.IsGenerated(file) {
		return nil
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if problem := problemOf(node); problem != "" {
			findings = append(findings, fmt.Sprintf("%s: %s", set.Position(node.Pos()), problem))
		}
		return true
	})
	return findings
}

func problemOf(node ast.Node) string {
	var header ast.Stmt
	switch node := node.(type) {
	case *ast.IfStmt:
		header = node.Init
	case *ast.SwitchStmt:
		header = node.Init
	case *ast.BinaryExpr:
		count := map[token.Token]int{}
		countOperators(node, count)
		if len(count) > 1 {
			return "this condition mixes && and ||: name one part of it"
		}
		if operands := 1 + count[token.LAND] + count[token.LOR]; operands > maxOperands {
			return fmt.Sprintf("this condition chains %d tests, and the limit is %d: name some", operands, maxOperands)
		}
	}
	if header != nil && changesState(header) {
		return "a header may only declare variables or assign err: give this statement its own line"
	}
	return ""
}

// countOperators counts && and || in a condition, but not in the arguments of its calls.
func countOperators(e ast.Expr, count map[token.Token]int) {
	switch e := e.(type) {
	case *ast.ParenExpr:
		countOperators(e.X, count)
	case *ast.UnaryExpr:
		countOperators(e.X, count)
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			count[e.Op]++
			countOperators(e.X, count)
			countOperators(e.Y, count)
		}
	}
}

func changesState(header ast.Stmt) bool {
	assignment, ok := header.(*ast.AssignStmt)
	if !ok {
		return true
	}
	if assignment.Tok == token.DEFINE {
		return false
	}
	for _, target := range assignment.Lhs {
		name, ok := target.(*ast.Ident)
		if !ok {
			return true
		}
		if name.Name != "err" && name.Name != "_" {
			return true
		}
	}
	return false
}
