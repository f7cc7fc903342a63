package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// Listener is a socket that accepts external input, and the fuzz targets that cover it.
type Listener struct {
	Name string
	// Opens is the package whose code opens it.
	Opens string
	// Fuzz lists "package.FuzzTarget".
	Fuzz []string
}

// Listeners returns all of Hearth's listeners.
func Listeners() []Listener {
	return []Listener{
		{"master gRPC", "masterd", []string{"rpc.FuzzClusterListener", "rpc.FuzzWorkerSessionsListener", "rpc.FuzzDriverSessionsListener", "rpc.FuzzPeerListener"}},
		{"master Raft", "masterd", []string{"raftnode/transport.FuzzListener", "raftnode/transport.FuzzHello"}},
		{"master HTTP", "masterd", []string{"masterd.FuzzHTTP"}},
		{"master Spark RPC", "masterd", []string{
			"spark/gateway.FuzzConnection", "spark/auth.FuzzAccept",
			"spark/frame.FuzzRead", "spark/javaser.FuzzUnmarshal", "spark/message.FuzzDecode",
		}},
		{"master Spark REST", "masterd", []string{"spark/rest.FuzzCreate"}},
		{"gossip", "gossip", []string{"gossip.FuzzHostileFrames", "gossip.FuzzTags"}},
		{"master Spark Connect", "masterd", []string{"spark/connect.FuzzProxy"}},
		{"web UI of hearth dev", "cmd/internal/devweb", []string{"cmd/internal/devweb.FuzzHTTP"}},
		{"worker gRPC", "workerd", []string{"rpc.FuzzWorkerListener"}},
		{"worker HTTP", "workerd", []string{"workerd.FuzzHTTP"}},
		{"worker control socket", "workerd", []string{"workerd.FuzzControl"}},
		{"supervisor socket", "workerd/supervisor", []string{"workerd/supervisor.FuzzServerConnection", "workerd/supervisor.FuzzFrame"}},
		{"driver gRPC", "executor/taskapp", []string{"rpc.FuzzExecutorsListener", "executor/taskapp/tasksched.FuzzListener"}},
	}
}

// CheckListeners parses the module at root and reports unlisted listeners, stale entries and
// missing fuzz targets.
func CheckListeners(root string, listeners []Listener, exempt []string) ([]string, error) {
	opens, targets, err := scanListeners(root)
	if err != nil {
		return nil, err
	}
	var out []string
	named := make(map[string]bool)
	for _, l := range listeners {
		named[l.Opens] = true
		if len(opens[l.Opens]) == 0 {
			out = append(out, fmt.Sprintf("%s: package %s no longer opens a listener: update Listeners()", l.Name, l.Opens))
		}
		if len(l.Fuzz) == 0 {
			out = append(out, l.Name+": no fuzz target: every listener needs one")
		}
		for _, f := range l.Fuzz {
			if !targets[f] {
				out = append(out, fmt.Sprintf("%s: fuzz target %s does not exist", l.Name, f))
			}
		}
	}
	for pkg, where := range opens {
		if !named[pkg] && !slices.Contains(exempt, pkg) {
			out = append(out, fmt.Sprintf("%s: package %s opens a listener that is not in Listeners(): add it with a fuzz target", where[0], pkg))
		}
	}
	slices.Sort(out)
	return out, nil
}

// scanListeners returns the positions of Listen calls by package, and all fuzz targets.
func scanListeners(root string) (opens map[string][]string, targets map[string]bool, err error) {
	opens, targets = make(map[string][]string), make(map[string]bool)
	fset := token.NewFileSet()
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); path != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "tools") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return fmt.Errorf("parse %s: %w", path, err)
		}
		rel, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return err
		}
		scanFile(fset, filepath.ToSlash(rel), file, strings.HasSuffix(path, "_test.go"), opens, targets)
		return nil
	})
	return opens, targets, err
}

func scanFile(fset *token.FileSet, pkg string, file *ast.File, test bool, opens map[string][]string, targets map[string]bool) {
	usesNet := slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"net"` })
	ast.Inspect(file, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.FuncDecl:
			if test && x.Recv == nil && strings.HasPrefix(x.Name.Name, "Fuzz") {
				targets[pkg+"."+x.Name.Name] = true
			}
		case *ast.CallExpr:
			sel, ok := x.Fun.(*ast.SelectorExpr)
			ok = ok && types.ExprString(sel) != "limit.Listen" // it wraps an open listener
			if ok && !test && usesNet && strings.HasPrefix(sel.Sel.Name, "Listen") && sel.Sel.Name != "Listener" {
				opens[pkg] = append(opens[pkg], fset.Position(x.Pos()).String())
			}
		}
		return true
	})
}
