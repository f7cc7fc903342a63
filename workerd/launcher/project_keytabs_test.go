//go:build linux

package launcher

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
)

func TestExtractProject_ReturnsKeytabsToTheArchiveForExecutors(t *testing.T) {
	const keytab = "\x05\x02\x00\x00key"
	var staged bytes.Buffer
	w := zip.NewWriter(&staged)
	for _, name := range []string{"conf/", "conf/app.yml", "last"} {
		w.Create(name)
	}
	w.Close()
	dir, shared := t.TempDir(), filepath.Join(t.TempDir(), "staged")
	path := filepath.Join(dir, projectzip.Name)
	os.WriteFile(shared, staged.Bytes(), 0o600)
	os.Link(shared, path)
	var lr wire.LaunchRequest
	lr.Spec.Kind, lr.Spec.Spark, lr.Spec.Artifacts = model.KindDriver, &model.SparkSpec{}, []model.Artifact{{Name: projectzip.Name}}
	lr.Spec.SparkProperties = map[string]string{sparkconf.Files: "./sent.keytab"}
	lr.Spec.Files = []model.File{{Name: "conf/etl.keytab", Data: []byte(keytab)}, {Name: "sent.keytab", Data: []byte(keytab)}, {Name: "job.py"}}
	if err := ExtractProject(t.Context(), &lr, &supervisor.StartRequest{Stdout: filepath.Join(dir, "stdout")}); err != nil {
		t.Fatal(err)
	}
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	var names []string
	for _, f := range archive.File {
		names = append(names, f.Name)
	}
	data, _ := fs.ReadFile(archive, "conf/etl.keytab")
	if want := []string{"conf/", "conf/app.yml", "conf/etl.keytab", "last"}; !slices.Equal(names, want) || string(data) != keytab {
		t.Errorf("got %q and the keytab %q, want %q and %q", names, data, want, keytab)
	}
	if data, _ := os.ReadFile(shared); !bytes.Equal(data, staged.Bytes()) {
		t.Error("the copy that other processes share has changed")
	}
}
