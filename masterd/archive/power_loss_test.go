package archive

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/test/support/powercut"
	"github.com/hearthd/hearth/wire"
)

func TestPowerLoss_KeepsStoredObjects(t *testing.T) {
	disk := powercut.New(t)
	d := newDirStore(filepath.Join(disk.Dir, "archive"), true)
	objects := []wire.ArchiveObject{{Name: "a/1", Data: []byte("first")}, {Name: "b/1", Data: []byte("second")}}
	if err := d.PutObjects(t.Context(), objects); err != nil {
		t.Fatal(err)
	}
	disk.Cycle(t)
	for _, o := range objects {
		if got, err := os.ReadFile(filepath.Join(d.dir, o.Name)); string(got) != string(o.Data) {
			t.Errorf("%s: got %q, %v; want %q", o.Name, got, err, o.Data)
		}
	}
}
