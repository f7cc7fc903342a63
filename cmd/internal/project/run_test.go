package project

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestRunner_RefusesOnlyAPipInstallOfAnotherVersion(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skipf("needs python3: %v", err)
	}
	for cell, wantRefusal := range map[string]bool{
		"%pip install -q other 'tabulate[x]==0.8.10'":  true,
		"!python -m pip install tabulate==0.8.10":      true,
		"%pip install tabulate==0.10 absent==1":        false,
		"%pip install tabulate tabulate==0.*":          false,
		"# %pip install tabulate==0.8.10\nprint('ok')": false,
	} {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, "tabulate-0.10.0.dist-info"), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{
			Runner().Name:                        string(Runner().Data),
			"tabulate-0.10.0.dist-info/METADATA": "Name: tabulate\nVersion: 0.10.0\n",
			"nbformat.py":                        "raise SystemExit('the notebook starts')",
			"n.ipynb":                            `{"cells": [{"cell_type": "code", "source": [` + strconv.Quote(cell) + `]}]}`,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command(python, "-S", Runner().Name, "n.ipynb")
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput()
		want := map[bool]string{true: "installs tabulate==0.8.10, but the job has 0.10.0", false: "the notebook starts"}[wantRefusal]
		if !strings.Contains(string(out), want) {
			t.Errorf("%q: got %q, want %q", cell, out, want)
		}
	}
}
