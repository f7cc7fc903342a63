package uploads

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/test/support/powercut"
)

func TestPowerLoss_KeepsStoredFile(t *testing.T) {
	disk := powercut.New(t)
	dir := filepath.Join(disk.Dir, "uploads")
	s, err := OpenStore(dir, 0, hclog.NewNullLogger())
	want(t, "open", err, nil)
	want(t, "put", put(s, "ann", "text"), nil)
	disk.Cycle(t)

	s, err = OpenStore(dir, 0, hclog.NewNullLogger())
	want(t, "open again", err, nil)
	if got, err := read(s, keyOf("ann", "text")); err != nil || got != "text" {
		t.Errorf("got %q, %v; want text", got, err)
	}
}
