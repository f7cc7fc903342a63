package jvm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runPython runs a program with the arguments before it, and returns the directory, the output and the exit code.
func runPython(t *testing.T, program string, before ...string) (dir, output string, code int) {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skipf("needs python3: %v", err)
	}
	dir = t.TempDir()
	main := strings.Replace(string(PythonMain().Data), "GRACE_SECONDS = 10", "GRACE_SECONDS = 0.2", 1)
	main = strings.Replace(main, "LINE_SECONDS = 1", "LINE_SECONDS = 0.05", 1)
	for name, text := range map[string]string{PythonMain().Name: main, "jobs/job.py": "import os, sys, threading, time\n" + program} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(python, append(before, filepath.Join(dir, "jobs/job.py"), "arg")...)
	cmd.Dir = dir
	out, _ := cmd.CombinedOutput()
	return dir, strings.ReplaceAll(string(out), dir, "DIR"), cmd.ProcessState.ExitCode()
}

func TestPythonMain_BehavesLikePython(t *testing.T) {
	for _, program := range []string{
		"print(__name__, __file__, __spec__, sys.argv, sys.path[0], sys.modules['__main__'].__dict__ is globals())",
		"def f(): 1/0\nf()",
		"(",
		"sys.exit('no input')",
		"import multiprocessing as m\ndef f(x): return x\nif __name__ == '__main__': print(m.get_context('spawn').Pool(1).map(f, [1]))",
	} {
		_, want, wantCode := runPython(t, program)
		_, got, code := runPython(t, program, PythonMain().Name)
		const gaveUp = "WARNING: Hearth: " // if the machine is slow
		if got, _, _ = strings.Cut(got, gaveUp); got != want || code != wantCode {
			t.Errorf("%s: got %d and\n%s\nwant %d and\n%s", program, code, got, wantCode, want)
		}
	}
}

func TestPythonMain_OnlyAFailureStopsOtherThreads(t *testing.T) {
	const (
		work   = "work = lambda: (time.sleep(%), print('worked'))\n"
		thread = "threading.Thread(target=work).start()\n"
		pool   = "import concurrent.futures as c\npool = c.ThreadPoolExecutor()\npool.submit(work)\n"
	)
	for program, want := range map[string]int{
		thread + "1/0":                         1,
		pool + "1/0":                           1,
		thread + "sys.excepthook = print; 1/0": 1,
		thread + "sys.exit(3)":                 3,
		thread + "sys.exit(0)":                 0,
		pool:                                   0,
	} {
		seconds := "60"
		if want == 0 {
			seconds = "0.4"
		}
		_, out, code := runPython(t, strings.Replace(work, "%", seconds, 1)+program, PythonMain().Name)
		if code != want || strings.Contains(out, "worked") != (want == 0) {
			t.Errorf("%s: got %d, want %d:\n%s", program, code, want, out)
		}
	}
}

func TestPythonMain_ReportsWhetherAnExceptionEndedTheProgram(t *testing.T) {
	for program, want := range map[string]bool{
		"os.chdir('/'); 1/0":                    false,
		"sys.excepthook = print; 1/0":           false,
		"sys.exit('no input')":                  true,
		"os.kill(os.getpid(), 9)":               true,
		"os.system(sys.executable + ' -c 1/0')": true,
		"os.wait() if os.fork() else 1/0":       true,
	} {
		dir, out, _ := runPython(t, program, PythonMain().Name)
		if _, err := os.Stat(filepath.Join(dir, ".hearth-no-exception")); (err == nil) != want {
			t.Errorf("%s: got %v, want the file: %t\n%s", program, err, want, out)
		}
	}
}

// A PEX file is such an interpreter: it sets sys.path, and then runs the script itself.
func TestPythonMain_KeepsThePathOfAnInterpreterThatSetsItsOwn(t *testing.T) {
	const pex = "import runpy, sys; del sys.argv[0]; sys.path[0] = '/packed'; runpy.run_path(sys.argv[0])"
	if _, out, code := runPython(t, "print(sys.path[0])", "-c", pex, PythonMain().Name); out != "/packed\n" || code != 0 {
		t.Errorf("got %d and %q, want the interpreter's entry", code, out)
	}
}

func TestPythonMain_NotesTheExitMessageAndAThreadThatHasDied(t *testing.T) {
	const program = "for f in (lambda: 1/0, sys.exit):\n  t = threading.Thread(target=f, name='poll'); t.start(); t.join()\nsys.exit('no input')"
	dir, out, _ := runPython(t, program, PythonMain().Name)
	message, _ := os.ReadFile(filepath.Join(dir, ".hearth-no-exception"))
	note, _ := os.ReadFile(filepath.Join(dir, ".hearth-failed-thread"))
	if string(message) != "no input" || !strings.HasPrefix(string(note), "the thread poll has died\n") ||
		!strings.HasSuffix(string(note), "ZeroDivisionError: division by zero\n") || !strings.Contains(out, "Exception in thread poll") {
		t.Errorf("got the message %q, the note %q and the output %q, want the message, and the error in both", message, note, out)
	}
}

func TestPythonMain_RecordsTheLineThatWaitsForSpark(t *testing.T) {
	const program = `spark = {"__name__": "py4j.java_gateway", "os": os, "time": time}
exec("def call(path):\n  while not os.path.exists(path) or not os.path.getsize(path): time.sleep(0.01)", spark)
spark["call"](".hearth-python-line")
print(open(".hearth-python-line").read(), threading.active_count())`
	if _, got, _ := runPython(t, program, PythonMain().Name); got != "job.py:4 1\n" {
		t.Errorf("got %q, want line 4 and no visible thread", got)
	}
}

func TestPythonMain_LogsPy4JsCallsOnlyOnRequest(t *testing.T) {
	const calls = "\nfor name in ('py4j.clientserver', 'py4j.java_gateway'): logging.getLogger(name).debug('call'); logging.getLogger(name).info('info')"
	for setUp, want := range map[string]string{
		"logging.basicConfig(format='%(message)s')":                                              "",
		"logging.basicConfig(format='%(message)s', level='DEBUG')":                               "info\ninfo\n",
		"logging.basicConfig(format='%(message)s'); logging.getLogger('py4j').setLevel('DEBUG')": "call\ninfo\ncall\ninfo\n",
	} {
		if _, out, code := runPython(t, "import logging; "+setUp+calls, PythonMain().Name); out != want || code != 0 {
			t.Errorf("%s: got %d and %q, want %q", setUp, code, out, want)
		}
	}
}
