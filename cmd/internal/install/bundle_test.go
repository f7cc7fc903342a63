package install

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestReadBundle_RefusesPlantedFile(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const operator, stranger = 1000, 1001
	t.Setenv("SUDO_UID", strconv.Itoa(operator))
	path := filepath.Join(t.TempDir(), "bundles", "host.bundle")
	check(os.Mkdir(filepath.Dir(path), 0o700))
	check(os.Rename(newCluster(t, masterHost).BundlePath(masterHost), path))
	for _, entry := range []string{path, filepath.Dir(path)} {
		for _, c := range []struct {
			uid     int
			dirMode os.FileMode
			want    error
		}{{0, 0o777, nil}, {operator, 0o777, nil}, {stranger, 0o777, model.ErrInvalid}, {stranger, 0o700, nil}} {
			check(errors.Join(os.Chown(entry, c.uid, 0), os.Chmod(filepath.Dir(entry), c.dirMode)))
			if _, err := ReadBundle(path, nil); !errors.Is(err, c.want) {
				t.Errorf("%s of UID %d in a directory with mode %s: got %v, want %v", entry, c.uid, c.dirMode, err, c.want)
			}
		}
	}
}

func TestReadBundle_IgnoresSurroundingWhiteSpace(t *testing.T) {
	data, err := os.ReadFile(newCluster(t, masterHost).BundlePath(masterHost))
	check(err)
	text := strings.TrimSpace(string(data))
	for i, saved := range []string{text, "\n " + text + " \u00a0\r\n\n"} {
		if _, err := ReadBundle("-", strings.NewReader(saved)); err != nil {
			t.Errorf("form %d: %v", i, err)
		}
	}
}
