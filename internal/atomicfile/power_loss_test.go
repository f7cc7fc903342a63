package atomicfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/test/support/powercut"
)

func TestPowerLoss_WriteIsDurable(t *testing.T) {
	disk := powercut.New(t)
	for _, text := range []string{"created", "replaced"} {
		path := filepath.Join(disk.Dir, "state")
		if err := Write(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		disk.Cycle(t)
		if got, err := os.ReadFile(path); string(got) != text {
			t.Errorf("got %q, %v; want %q", got, err, text)
		}
	}
}
