package diagnose

import (
	"os"
	"strings"
	"testing"
)

// The files hold the real output of each library.
func TestQuote_StartsAtTheExceptionsName(t *testing.T) {
	const missing = "MissingConfig: Given configuration path either does not exist or is not a valid directory: " +
		"/var/lib/hearth-worker/work/users/ann/jobs/driver-20261130061500-0003/attempt/1/conf/base"
	for name, want := range map[string]string{
		"rich": missing, "rich-color": missing, "loguru": missing, "ipython": missing, "group": "KeyError: 'day'",
		"pydantic": "pydantic_core._pydantic_core.ValidationError: 1 validation error for int",
	} {
		data, err := os.ReadFile("testdata/python-" + name + ".txt")
		if err != nil {
			t.Fatal(err)
		}
		log := string(data)
		for process, got := range map[string]Finding{
			"driver":             ofJVM(t, Driver, Logs{Stdout: log + "INFO:py4j.clientserver:Closing down clientserver connection\n"}),
			"program":            ofProgram(t, Logs{Stderr: log}),
			"program, on stdout": ofProgram(t, Logs{Stdout: log}),
		} {
			if !strings.HasPrefix(got.Quote, want) || strings.Contains(got.Quote, "py4j") {
				t.Errorf("%s in a %s: got %q, want %q", name, process, got.Quote, want)
			}
		}
	}
}

func TestQuote_IncludesAMessageThatStartsOnTheNextLine(t *testing.T) {
	log := "Traceback (most recent call last):\n  File \"a.py\", line 1\n    load()\nDatasetError: \nno dataset 'orders'\n"
	if got, want := ofJVM(t, Driver, Logs{Stdout: log}).Quote, "DatasetError: no dataset 'orders'"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuote_IgnoresACaughtExceptionAndATable(t *testing.T) {
	const caught = "Traceback (most recent call last):\n  File \"a.py\", line 1\n    load()\nValueError: bad row\n"
	for logs, want := range map[Logs]string{
		{Stderr: caught + "INFO:root:going on\nERROR:root:no orders\n"}: "ERROR:root:no orders",
		{Stderr: caught + "[ERROR] no orders\n"}:                        "[ERROR] no orders",
		{Stdout: caught + "ann,42\nDone\n"}:                             "",
	} {
		if got := ofProgram(t, logs).Quote; got != want {
			t.Errorf("%+v: got %q, want %q", logs, got, want)
		}
	}
	table := "| 12:30 in Paris |\n|Traceback (most recent call last)|\ntotal: 5\nfatal: no orders\n"
	if got, want := ofJVM(t, Driver, Logs{Stdout: table}).Quote, "fatal: no orders"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
