package ca

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/powercut"
)

// fileSizes returns the size of each file below dir. Contents would put keys into the test's output.
func fileSizes(t *testing.T, dir string) map[string]int {
	t.Helper()
	sizes := map[string]int{}
	files := os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		sizes[path] = len(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sizes
}

func TestPowerLoss_KeepsEachStep(t *testing.T) {
	disk := powercut.New(t)
	var a *Authority
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"init", func() (err error) {
			a, err = Init(filepath.Join(disk.Dir, "ca"), "test", 24*time.Hour)
			return err
		}},
		{"issue", func() error {
			request := Request{Role: tlsconf.RoleWorker, Name: "w1", SANs: []string{"w1"}, Lifetime: time.Hour}
			_, err := a.Issue(filepath.Join(disk.Dir, "w1"), request)
			return err
		}},
		{"revoke", func() error {
			_, err := a.Revoke("worker/w1")
			return err
		}},
		{"start rotation", func() error { return a.StartRotation(24 * time.Hour) }},
		{"switch rotation", func() error { return a.SwitchRotation() }},
		{"finish rotation", func() error { return a.FinishRotation() }},
	} {
		if err := step.run(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		want := fileSizes(t, disk.Dir)
		disk.Cycle(t)
		if diff := cmp.Diff(want, fileSizes(t, disk.Dir)); diff != "" {
			t.Fatalf("%s: file sizes (-before +after the power cut):\n%s", step.name, diff)
		}
	}
}
