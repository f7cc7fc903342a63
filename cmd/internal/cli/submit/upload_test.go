package submit

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
)

func TestLocalFiles_UploadsWhatDoesNotFit(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{"first": maxInlineBytes - 1, "second": 2, "third": 1} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	var l LocalFiles
	if err := l.addFlags(strings.Fields(strings.ReplaceAll("D/first D/second:bin/x D/third D/first D/second:bin/x", "D", dir))); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range l.Inline {
		got = append(got, "inline "+f.Name)
	}
	for i, a := range l.Artifacts {
		if a.Uploaded() && a.Executable {
			got = append(got, "upload "+filepath.Base(l.Uploads[i].Path)+" as "+a.Name)
		}
	}
	if diff := cmp.Diff([]string{"inline first", "inline third", "upload second as bin/x"}, got); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
	if err := l.addFlags([]string{dir}); err == nil || !strings.Contains(err.Error(), "regular file") {
		t.Errorf("a directory: got %v", err)
	}
}

func TestUploadProgress_PrintsOneLine(t *testing.T) {
	for _, terminal := range []bool{false, true} {
		var out strings.Builder
		p := uploadProgress{out: &out, terminal: terminal, file: client.LocalFile{Path: "app.jar", Size: 3 << 20}}
		for _, sent := range []int64{1, 3 << 20, 1, 3 << 20} { // sent twice
			p.update(sent)
		}
		p.close()
		const want = "hearth: uploading app.jar (3.0 MiB)\n"
		if got := out.String(); !strings.HasPrefix(got, want) || !terminal && got != want {
			t.Errorf("terminal %t: got %q, want %q", terminal, got, want)
		}
	}
}

func TestSplitFileFlag_TakesAnExistingPathLiterally(t *testing.T) {
	clitest.ChdirWith(t, map[string]string{"a": "", "a:b.csv": "", "conf/12:30": ""})
	for value, want := range map[string][]string{
		"a:b.csv": {"a:b.csv", "a:b.csv"}, "a:b.csv:c": {"a:b.csv", "c"}, "a:c:d": {"a", "c:d"},
		"conf/12:30": {"conf/12:30", "12:30"}, "missing:x": {"missing", "x"},
	} {
		if path, name := splitFileFlag(value); !slices.Equal([]string{path, name}, want) {
			t.Errorf("%s: got %q and %q, want %q", value, path, name, want)
		}
	}
}
