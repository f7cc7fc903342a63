package demo

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/localcluster"
)

func writeExecutable(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
		t.Fatal(err)
	}
}

func TestPrepareDev_CleansOnlyIfNoMasterHasData(t *testing.T) {
	for file, wantKept := range map[string]bool{"master-2/raft.db": true, "master-1.log": false} {
		c := Config{Dir: t.TempDir(), Masters: 3}
		for _, master := range []string{"master-1", "master-2", "master-3"} {
			writeExecutable(t, filepath.Join(localcluster.TLSDir(c.Dir, master), "ca.pem"), "")
		}
		path := filepath.Join(c.Dir, file)
		writeExecutable(t, path, "")
		if err := c.prepareDev(t.Context(), false); err != nil || exists(path) != wantKept {
			t.Errorf("%s: got %v, kept: %t", file, err, exists(path))
		}
	}
}

func TestFindSpark_LooksBesideTheExecutable(t *testing.T) {
	for _, tc := range []struct{ active, withSpark, want string }{
		{"", "own other", "own"},
		{"", "other", "other"}, // as after pipx install
		{"other", "own other", "other"},
		{"other", "own", "own"},
	} {
		dir := t.TempDir()
		for _, venv := range []string{"own", "other"} {
			writeExecutable(t, filepath.Join(dir, venv, "pyvenv.cfg"), "")
			writeExecutable(t, filepath.Join(dir, venv, "bin/python3"), "#!/bin/sh\necho "+filepath.Join(dir, venv, "pyspark"))
		}
		for venv := range strings.FieldsSeq(tc.withSpark) {
			writeExecutable(t, filepath.Join(dir, venv, "pyspark/jars/spark.jar"), "")
		}
		writeExecutable(t, dir+"/own/bin/uv", "")
		c := Config{Exe: dir + "/own/bin/hearth"}
		advice, err := c.FindSpark(t.Context(), []string{"PATH=" + dir + "/other/bin", "VIRTUAL_ENV=" + tc.active, "JAVA_HOME=/java"})
		got := append([]string{lookPath("uv", c.childEnv()), lookPath("python3", c.childEnv())}, c.SparkHomes...)
		want := []string{dir + "/own/bin/uv", filepath.Join(dir, tc.want, "bin/python3"), filepath.Join(dir, tc.want, "pyspark")}
		if err != nil || len(advice) > 0 || !slices.Equal(got, want) {
			t.Errorf("%+v: got %q, advice %q, %v; want %q", tc, got, advice, err, want)
		}
	}
}
