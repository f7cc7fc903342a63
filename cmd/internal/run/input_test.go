package run

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
)

func TestSplitArgs(t *testing.T) {
	t.Parallel()
	command, got, err := SplitArgs(strings.Fields("echo -n ::: a b :::+ c :::: f g ::::+ h :::"))
	want := []Source{{Args: []string{"a", "b"}}, {Args: []string{"c"}, Linked: true}, {File: "f"}, {File: "g"}, {File: "h", Linked: true}, {Args: []string{}}}
	if diff := cmp.Diff(want, got); diff != "" || command != "echo -n" || err != nil {
		t.Errorf("command %q, %v, sources (-want +got):\n%s", command, err, diff)
	}
	for _, line := range []string{"x ::::", "x :::+ a", "x ::::+ f", "x :::: ::: a"} {
		if _, _, err := SplitArgs(strings.Fields(line)); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: %v, want ErrInvalid", line, err)
		}
	}
}

// all reads every input.
func all(t *testing.T, o Options, stdin string) ([][]string, error) {
	t.Helper()
	o.Command = "x"
	p, err := o.prepare()
	if err != nil {
		return nil, err
	}
	in, err := openInputs(p, strings.NewReader(stdin))
	if err != nil {
		return nil, err
	}
	defer in.close()
	var out [][]string
	for {
		v, err := in.next()
		if errors.Is(err, io.EOF) {
			if in.total >= 0 && in.total != len(out) {
				t.Errorf("got %d inputs, total is %d", len(out), in.total)
			}
			return out, nil
		}
		if err != nil {
			return out, err
		}
		out = append(out, v.inputs)
	}
}

func TestInputs_Sources(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "list")
	if err := os.WriteFile(file, []byte("one\ntwo"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		o     Options
		stdin string
		want  [][]string
	}{
		"lines of standard input": {Options{}, "a\n\n b \n", [][]string{{"a"}, {""}, {" b "}}},
		"a spreadsheet":           {Options{Colsep: ","}, "\ufeffa,b\r\nc,d\r\n", [][]string{{"a", "b"}, {"c", "d"}}},
		"PowerShell":              {Options{}, "\xff\xfe\xfc\x00\r\x00\n\x00b\x00", [][]string{{"ü"}, {"b"}}},
		"a file name in Latin-1":  {Options{}, "M\xe4rz\r\n", [][]string{{"M\xe4rz"}}},
		"exact with NUL":          {Options{NullSeparated: true}, "\ufeffa\r\x00", [][]string{{"\ufeffa\r"}}},
		"no input":                {Options{}, "", nil},
		"separated by NUL":        {Options{NullSeparated: true}, "a\nb\x00c\x00", [][]string{{"a\nb"}, {"c"}}},
		"a file":                  {Options{Sources: []Source{{File: file}}}, "x", [][]string{{"one"}, {"two"}}},
		"a file named -":          {Options{Sources: []Source{{File: "-"}}}, "x\n", [][]string{{"x"}}},
		"a list":                  {Options{Sources: lists([]string{"a", "b"})}, "x", [][]string{{"a"}, {"b"}}},
		"Cartesian product": {
			Options{Sources: []Source{{File: file}, {Args: numbers(2)}}},
			"",
			[][]string{{"one", "1"}, {"one", "2"}, {"two", "1"}, {"two", "2"}},
		},
		"linked sources are cut to the shortest": {
			Options{Sources: []Source{{Args: numbers(3)}, {File: file, Linked: true}, {Args: []string{"x\ny"}}}},
			"",
			[][]string{{"1", "one", "x"}, {"1", "one", "y"}, {"2", "two", "x"}, {"2", "two", "y"}},
		},
		"quoted cells":   {Options{Colsep: ","}, "\"a, b\",\"5\"\" disk\"\r\n5\" disk,c", [][]string{{"a, b", `5" disk`}, {`5" disk`, "c"}}},
		"after a space":  {Options{Colsep: ","}, `a, "b,c"`, [][]string{{"a", "b,c"}}},
		"quoted in TSV":  {Options{Colsep: `\t`}, "\"a\tb\"\tc", [][]string{{"a\tb", "c"}}},
		"literal quotes": {Options{Colsep: "[,]"}, `"a,b"`, [][]string{{`"a`, `b"`}}},
		"columns":        {Options{Colsep: ",+"}, "a,, b\n\nc,\n", [][]string{{"a", "b"}, {""}, {"c", ""}}},
	} {
		got, err := all(t, c.o, c.stdin)
		if diff := cmp.Diff(c.want, got); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}

func TestInputs_RejectsInvalid(t *testing.T) {
	t.Parallel()
	wide := make([]string, 4000)
	for name, c := range map[string]struct {
		o     Options
		stdin string
		want  error
	}{
		"missing file":               {Options{Sources: []Source{{File: "/does/not/exist"}}}, "", model.ErrInvalid},
		"product with an empty list": {Options{Sources: lists(numbers(2), nil)}, "", model.ErrInvalid},
		"only an empty list":         {Options{Sources: lists(nil)}, "a\n", model.ErrInvalid},
		"product with an empty file": {Options{Sources: []Source{{File: "-"}, {Args: numbers(2)}}}, "", model.ErrInvalid},
		"an enormous line":           {Options{}, strings.Repeat("x", MaxInputBytes+2), model.ErrTooLarge},
		"a cell of two lines":        {Options{Colsep: ";"}, "\"a\nb\";c\n", model.ErrInvalid},
		"a NUL in a line":            {Options{}, "a\x00b\n", model.ErrInvalid},
		"too many combinations":      {Options{Sources: lists(wide, wide)}, "", model.ErrTooLarge},
	} {
		if _, err := all(t, c.o, c.stdin); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestOptions_RejectsInvalid(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	deps := Deps{Masters: []string{"127.0.0.1:7070"}}
	for name, c := range map[string]struct {
		o    Options
		text string
	}{
		"no command":                     {Options{}, "command"},
		"a directory with a placeholder": {Options{Command: "x", Chdir: "{//}"}, "chdir"},
		"an absolute transfer":           {Options{Command: "x", Transfer: []string{"/etc/passwd"}}, "below the current directory"},
		"a directory with transfer":      {Options{Command: "x", Chdir: "/", Transfer: []string{os.Args[0]}}, "cannot be combined with --chdir"},
		"a variable that is not set":     {Options{Command: "x", Env: []string{"NOPE"}}, "NOPE"},
		"a nameless variable":            {Options{Command: "x", Env: []string{"=1"}}, "NAME"},
		"negative numbers":               {Options{Command: "x", Cores: -1, Jobs: -1, Retries: -1, Timeout: -1}, "retries"},
		"transfer of a missing file":     {Options{Command: "x", Transfer: []string{dir + "/./none"}}, "none"},
		"a transfer of a directory":      {Options{Command: "x", Transfer: []string{"."}}, "regular"},
		"missing source":                 {Options{Command: "x {2}", Sources: lists([]string{"a"})}, "{2} refers to input source 2, but only 1 given"},
		"transfer from a missing source": {Options{Command: "x", Transfer: []string{"f{3}"}, Sources: lists([]string{"a"}, []string{"b"})}, "{3}"},
		"results in a file":              {Options{Command: "x", ResultsDir: os.Args[0] + "/below"}, "results"},
	} {
		_, code, err := Run(t.Context(), c.o, deps)
		if code != CodeUsage || !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: code %d, %v; want %d and an error containing %s", name, code, err, CodeUsage, c.text)
		}
	}
	if err := (&plan{Options: Options{Bind: "192.0.2.1"}}).listen(t.Context(), &deps); err != nil {
		t.Errorf("non-loopback bind address: %v", err)
	}
}

func TestTransfer_KeepsRelativePath(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("sub", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("sub/tool", []byte("#!"), 0o700); err != nil {
		t.Fatal(err)
	}
	abs, err := filepath.Abs("sub")
	if err != nil {
		t.Fatal(err)
	}
	tr, err := newTransfer([]string{"./sub/tool", "sub/{}"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := tr.files([]string{"tool"}, 1, "1")
	if err != nil {
		t.Fatal(err)
	}
	tool := model.File{Name: "sub/tool", Mode: 0o700, Data: []byte("#!")}
	if diff := cmp.Diff([]model.File{tool, tool}, got); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
	if n := tr.ownBytes(got); n != 2 {
		t.Errorf("own bytes %d, want 2", n)
	}
	if f, err := readFile(abs + "/./tool"); err != nil || f.Name != "tool" {
		t.Errorf("a path with /./ becomes %q (%v), want tool", f.Name, err)
	}
}
