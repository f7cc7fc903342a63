package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
)

func TestSparkSubmit_ListsDirectoriesOnlyForAJobThatLacksThem(t *testing.T) {
	clitest.ChdirWith(t, map[string]string{"job.py": "", "conf/a.csv": "1"})
	for flags, want := range map[string]bool{
		"": true, "--project .": false, "--chdir /shared": false, "--name n --schedule @daily": false,
	} {
		_, req, _ := parseSpark(t, flags+" job.py")
		if got := slices.ContainsFunc(req.Files, func(f model.File) bool { return f.Name == jvm.UnsentFile }); got != want {
			t.Errorf("with the flags %q: got %t for whether the list is sent, want %t", flags, got, want)
		}
	}
}

func TestUnsentDirectories_ListsOnlyChecksumsOfDirectories(t *testing.T) {
	dir := t.TempDir()
	want := func(archives, text string) {
		t.Helper()
		got := ""
		for _, file := range unsentDirectories(dir, archives) {
			got += string(file.Data)
		}
		if got != text {
			t.Errorf("with the archives %q: got %q, want %q", archives, got, text)
		}
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.WriteFile(filepath.Join(dir, "job.py"), nil, 0o600))
	must(os.Symlink("job.py", filepath.Join(dir, "link.py")))
	want("", "")

	const data, link = "adf3f363\n", "36ac99f1\n" // WritePolicyTest.java has the first one too
	must(os.Mkdir(filepath.Join(dir, "data"), 0o700))
	must(os.Symlink("data", filepath.Join(dir, "link")))
	want("./a.tgz#data2", link+data)
	want("./a.tgz#data,./b.tgz", link)

	for i := range maxUnsentDirectories {
		must(os.Mkdir(filepath.Join(dir, fmt.Sprint(i)), 0o700))
	}
	want("", "*\n")
}
