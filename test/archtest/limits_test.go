package archtest

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// limit is a row of the table in the reference. A row without a value is a heading.
type limit struct {
	input  string
	format func(int64) string
	value  string // DIR.CONSTANT, or two operands with * or - between them
}

func limits() []limit {
	return []limit{
		{input: "Jobs"},
		{"A submission, with its arguments, variables, properties and small files", inBytes, "model.MaxSpecBytes"},
		{"Arguments of a command ¹", counted, "model.MaxArgs"},
		{"Environment variables of a job", counted, "model.MaxEnv"},
		{"Name of a job", inBytes, "model.MaxNameBytes"},
		{"Uploaded files and artifacts of a job", counted, "model.MaxArtifacts"},
		{"One uploaded file or artifact", inBytes, "model.MaxArtifactBytes"},
		{"Executors or completions of a job", counted, "model.MaxExecutors"},
		{"`--min-executors`", counted, "model.MaxGang"},
		{"`--retries` of a batch job", counted, "model.MaxRetries"},
		{"`--retries` of a driver or a service", counted, "model.MaxFailuresKept - 1"},
		{"Labels of a job or a worker", counted, "model.MaxLabels"},
		{"Secrets of a job", counted, "model.MaxSecretTargets"},
		{
			"Output that a worker keeps for each stream of a batch job; older output is deleted", inBytes,
			"workerd/supervisor.DefaultRotateBytes * workerd/supervisor.DefaultRotateFiles",
		},
		{"A request to the HTTP API", inBytes, "web.maxSubmitBytes"},
		{"A user's gRPC request", inBytes, "rpc.maxUserMessage"},
		{"A request to Spark's REST API", inBytes, "spark/rest.maxBodyBytes"},
		{"Schedules of a user", counted, "fsm.maxSchedulesPerUser"},
		{"Due times of a backfill", counted, "model.MaxBackfillRuns"},
		{"A cron expression", inBytes, "internal/cron.maxExprBytes"},
		{input: "Projects and dependencies"},
		{"Files and directories of a project", counted, "internal/projectzip.MaxEntries"},
		{"A project, unpacked", inBytes, "internal/projectzip.MaxBytes"},
		{"A project, apart from the paths of `--include`", inBytes, "cmd/internal/project.MaxUnaskedBytes"},
		{"The file of `--env-file`", inBytes, "cmd/internal/envfile.MaxBytes"},
		{"Paths through symbolic links to one directory of a project", counted, "cmd/internal/project.maxLinkedPaths"},
		{"`.gitignore` or `pip.conf`", inBytes, "internal/usertext.MaxSettingsBytes"},
		{"A Python script", inBytes, "cmd/internal/requirements.MaxScriptBytes"},
		{"A notebook, with its saved outputs", inBytes, "cmd/internal/project.MaxNotebookBytes"},
		{"Requirements of a job, without comments", inBytes, "model.MaxRequirementsBytes"},
		{"A requirements file, and also all the files that it includes", inBytes, "cmd/internal/requirements.maxFileBytes"},
		{"Files that a requirements file includes", counted, "cmd/internal/requirements.maxIncludes"},
		{"`pyproject.toml`, `uv.toml` or a script's inline metadata", inBytes, "cmd/internal/requirements.maxTOMLBytes"},
		{"`uv.lock` or `poetry.lock`", inBytes, "cmd/internal/requirements.maxLockBytes"},
		{"Levels of a key in TOML, with its tables and arrays", counted, "cmd/internal/requirements.maxTOMLDepth"},
		{"Full name of a key in TOML", inBytes, "cmd/internal/requirements.maxTOMLKeyBytes"},
		{input: "Spark"},
		{"A properties file", inBytes, "spark/sparkconf.maxFileBytes"},
		{"The cluster's Spark defaults", inBytes, "model.MaxSparkDefaultsBytes"},
		{"Saved properties of a user's Spark Connect server", inBytes, "model.MaxConnectPropertyBytes"},
		{"Spark Connect servers of a user", counted, "model.MaxConnectServers"},
		{"History Servers of a user", counted, "model.MaxHistoryServers"},
		{input: "`hearth run`"},
		{"One input", inBytes, "cmd/internal/run.MaxInputBytes"},
		{"Inputs of each source, if there are several sources", counted, "cmd/internal/run.MaxSourceInputs"},
		{"Combinations of inputs", counted, "cmd/internal/run.MaxCombinations"},
		{"Files that one task is sent", inBytes, "wire.MaxTransferBytes"},
		{"Files that one task returns", inBytes, "wire.MaxReturnBytes"},
		{"A line of a `--joblog`", inBytes, "cmd/internal/run.maxJoblogLine"},
		{input: "The cluster"},
		{"Tokens, including those from single sign-on ¹", counted, "model.MaxTokens"},
		{"Tokens of one user from single sign-on", counted, "model.MaxSignOnTokens"},
		{"Users from single sign-on, in one group, in one queue, or with limits of their own", counted, "model.MaxUsers"},
		{"Groups", counted, "model.MaxGroups"},
		{"Queues ¹", counted, "model.MaxQueues"},
		{"Settings in one command", counted, "fsm.maxSettingChanges"},
		{"One secret", inBytes, "model.MaxSecretBytes"},
		{"Secrets of a user or a group", counted, "model.MaxUserSecrets"},
		{"Size of the secrets of a user or a group, encrypted", inBytes, "model.MaxUserSecretBytes"},
		{"Secrets of the cluster", counted, "model.MaxSecrets"},
		{"Webhooks", counted, "model.MaxWebhooks"},
		{"A webhook's URL", inBytes, "model.maxWebhookURLBytes"},
		{input: "Operators' files"},
		{"A configuration file", inBytes, "config.MaxFileBytes"},
		{"Nested brackets and operators in a configuration file", counted, "config.maxDepth"},
		{"A resources file", inBytes, "config.maxResourcesFile"},
		{"A certificate, key or CA file", inBytes, "security/tlsconf.maxFileBytes"},
		{"A gossip key file", inBytes, "gossip.maxKeyFileBytes"},
		{"A gossip key on standard input", inBytes, "cmd/internal/cli/operator.maxKeyInput"},
		{"A secrets key file", inBytes, "security/secretkeys.maxFileBytes"},
		{"A login file", inBytes, "cmd/internal/loginfile.MaxBytes"},
		{"A host's bundle for `hearth cluster install`", inBytes, "cmd/internal/install.maxBundleBytes"},
		{"A scenario for the simulator", inBytes, "cmd/internal/simulate.MaxBytes"},
		{"Steps of a scenario", counted, "cmd/internal/simulate.MaxSteps"},
		{"A trace for a replay, unpacked", inBytes, "cmd/internal/simulate.maxTraceBytes"},
	}
}

func TestDocs_LimitsEqualTheCode(t *testing.T) {
	const page, header = "../../docs/internals/limits.md", "| Input | Limit |\n| --- | --- |\n"
	var want strings.Builder
	code := constants{t, map[string]map[string]ast.Expr{}}
	for _, l := range limits() {
		if l.value == "" {
			fmt.Fprintf(&want, "| **%s** | |\n", l.input)
		} else {
			fmt.Fprintf(&want, "| %s | %s |\n", l.input, l.format(code.value(l.value)))
		}
	}
	data, err := os.ReadFile(page)
	before, rest, found := strings.Cut(string(data), header)
	got, after, _ := strings.Cut(rest, "\n\n")
	if err != nil || !found {
		t.Fatalf("%s has no table of limits: %v", page, err)
	}
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(page, []byte(before+header+want.String()+"\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(want.String(), got+"\n"); diff != "" {
		t.Errorf("%s is out of date; run make golden (-code +page):\n%s", page, diff)
	}
}

func inBytes(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for ; n%1024 == 0 && len(units) > 1; units = units[1:] {
		n /= 1024
	}
	return counted(n) + " " + units[0]
}

func counted(n int64) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", counted(n/1000), n%1000)
}

// constants evaluates integer constants from their source, because most limits are not exported.
type constants struct {
	t     *testing.T
	byDir map[string]map[string]ast.Expr
}

func (c constants) value(text string) int64 {
	if a, b, ok := strings.Cut(text, " * "); ok {
		return c.value(a) * c.value(b)
	}
	if a, ok := strings.CutSuffix(text, " - 1"); ok {
		return c.value(a) - 1
	}
	dir, name, _ := strings.Cut(text, ".")
	n, _ := constant.Int64Val(c.eval(dir, ast.NewIdent(name)))
	return n
}

func (c constants) eval(dir string, e ast.Expr) constant.Value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0)
	case *ast.ParenExpr:
		return c.eval(dir, e.X)
	case *ast.SelectorExpr: // of a package at the top of the module, such as model
		return c.eval(fmt.Sprint(e.X), e.Sel)
	case *ast.BinaryExpr:
		x, y := c.eval(dir, e.X), c.eval(dir, e.Y)
		if shift, _ := constant.Uint64Val(y); e.Op == token.SHL {
			return constant.Shift(x, e.Op, uint(shift))
		}
		return constant.ToInt(constant.BinaryOp(x, e.Op, y))
	case *ast.Ident:
		for _, name := range []string{e.Name, strings.ToUpper(e.Name[:1]) + e.Name[1:]} { // exporting it changes no limit
			if value := c.declaredIn(dir)[name]; value != nil {
				return c.eval(dir, value)
			}
		}
	}
	c.t.Fatalf("%s: cannot evaluate %v; if a limit has been renamed or removed, update limits()", dir, e)
	return nil
}

func (c constants) declaredIn(dir string) map[string]ast.Expr {
	if c.byDir[dir] != nil {
		return c.byDir[dir]
	}
	c.byDir[dir] = map[string]ast.Expr{}
	files, _ := filepath.Glob(path.Join("../..", dir, "*.go"))
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			c.t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.CONST {
				for _, spec := range group.Specs {
					spec := spec.(*ast.ValueSpec)
					for i, value := range spec.Values {
						c.byDir[dir][spec.Names[i].Name] = value
					}
				}
			}
		}
	}
	return c.byDir[dir]
}
