package spark

import (
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestSparkSubmit_ChdirSendsOnlyAnApplicationFromElsewhere(t *testing.T) {
	clitest.ChdirWith(t, map[string]string{"etl.py": "", "conf/daily.sql": "", "r.ipynb": `{"nbformat": 4, "cells": [{"cell_type": "code", "source": ["1"]}]}`})
	here, _ := os.Getwd()
	if err := os.Symlink("conf", "link"); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{ // the directory, the resource and the arguments
		"--chdir . etl.py":                           "HERE file:HERE/etl.py",
		"--chdir conf etl.py":                        "HERE/conf ./etl.py",
		"--chdir link conf/daily.sql":                "HERE/link file:HERE/link/daily.sql",
		"--chdir /shared/a etl.py":                   "/shared/a ./etl.py",
		"--chdir /shared/a jobs/b#.py":               "/shared/a file:/shared/a/jobs/b%23.py",
		"--chdir /shared/a /shared/a/r.ipynb":        "/shared/a ./.hearth-run.py /shared/a/r.ipynb",
		"--chdir . r.ipynb":                          "HERE ./.hearth-run.py HERE/r.ipynb",
		"--chdir . -m etl":                           "HERE ./.hearth-run.py -m etl",
		"--chdir . s3a://b/etl.py":                   "HERE s3a://b/etl.py",
		"--chdir . --project . etl.py":               "HERE ./etl.py",
		"-c spark.hearth.chdir=conf/ etl.py":         "HERE/conf ./etl.py",
		"-c spark.hearth.chdir=/a --chdir= ./etl.py": " ./etl.py",
	} {
		_, req, _ := parseSpark(t, line)
		spec, err := req.Spec([]string{"m:7077"})
		got := strings.Join(append([]string{spec.Command.Dir, req.Resource}, req.Args...), " ")
		if want = strings.ReplaceAll(want, "HERE", here); got != want || err != nil {
			t.Errorf("%s: got %q (%v), want %q", line, got, err, want)
		}
		for _, labels := range []map[string]string{spec.Require, spec.ExecutorRequire} {
			if (labels[model.CapabilitySparkChdir] != "") != (spec.Command.Dir != "") {
				t.Errorf("%s: requires %v, want the capability exactly with a directory", line, labels)
			}
		}
	}
	_, _, _, err := tryParseSpark(t, "--chdir . -c "+sparkconf.Stock+"=true etl.py")
	if err == nil || !strings.Contains(err.Error(), "--chdir does not work with") {
		t.Errorf("with stock Spark: got %v, want a refusal", err)
	}
}
