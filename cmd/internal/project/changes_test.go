//go:build linux

package project

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// runWithChanges runs a Python program in a new project, which has the file rate.txt, and returns its output.
func runWithChanges(t *testing.T, program string) string {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skipf("needs python3: %v", err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ".hearth"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, file := range [][2]string{{"rate.txt", "1"}, {".hearth/changes.py", changesModule}} { // in the archive's order
		if err := os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(python, "-S", "-c", "import os, shutil, sys; sys.path.insert(0, '.hearth'); import changes\n"+program)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

func TestChanges_AnAppendedFileKeepsItsMarkUntilItIsReplaced(t *testing.T) {
	const before = `os.mkdir("scratch"); open("scratch/log.csv", "w").close(); scratch = os.open("scratch", os.O_RDONLY)
sys.addaudithook = None  # it would slow the whole program
changes.record_appends()
import pathlib, pickle
pathlib.Path("log.csv").open("ab").close()
`
	const after = `
mark = pathlib.Path(changes.APPENDED, "log.csv")
print(mark.exists() and mark.read_text() == str(os.stat("log.csv").st_ino))`
	for step, want := range map[string]string{
		`shutil.rmtree("scratch")`: "True",
		`os.rename("log.csv", "new.csv", src_dir_fd=scratch, dst_dir_fd=scratch)`: "True",
		`os.symlink("log.csv", "latest"); os.remove("latest")`:                    "True",
		`open("log.csv", "a").close(); open("log.csv").close()`:                   "True",
		`class C: opener = pickle.loads(pickle.dumps(open))
C().opener(os.dup(1), mode="w").close()`: "True",
		`os.remove("log.csv"); open(b"log.csv", "x").close()`: "False",
		`os.rename("rate.txt", "log.csv")`:                    "False",
		`shutil.copy("rate.txt", "log.csv")`:                  "False",
		`open(file="log.csv", mode="w").close()`:              "False",
	} {
		if got := runWithChanges(t, before+step+after); got != want+"\n" {
			t.Errorf("%s: got %q for whether the file is marked, want %s", step, got, want)
		}
	}
}

// fakeExecutor starts tasks as PySpark's worker does, and prints what each reads and how many audit hooks it has.
const fakeExecutor = `import json, types
hooks, add_hook = [], sys.addaudithook
sys.addaudithook = lambda hook: (hooks.append(hook), add_hook(hook))
changes.refuse_outdated_files(os.getcwd())
import pickle
def task(number, edits=None):
    context = types.SimpleNamespace(taskAttemptId=lambda: number, getLocalProperty=lambda _: edits and json.dumps(edits))
    sys.modules["pyspark.taskcontext"] = types.SimpleNamespace(TaskContext=types.SimpleNamespace(get=lambda: context))
    pickle.loads(pickle.dumps(pickle.loads))
    try:
        print(open("rate.txt").read(), len(hooks))
    except changes.OutdatedFileError:
        print("outdated", len(hooks))
`

func TestChanges_AnExecutorHasNoAuditHookUntilAFileIsOutdated(t *testing.T) {
	for name, change := range map[string]string{
		"in a job":           `open(changes.JOBS_CHANGES, "w").write('{"rate.txt": true}'); task(2)`,
		"in a notebook":      `task(2, {"rate.txt": True})`,
		"by another process": `changes.withdraw({"rate.txt": True}, "."); task(2)`,
	} {
		got := runWithChanges(t, fakeExecutor+`open(changes.JOBS_CHANGES, "w").write("{}"); task(1)`+"\n"+change+"; task(3)")
		if want := "1 0\noutdated 1\noutdated 1\n"; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
