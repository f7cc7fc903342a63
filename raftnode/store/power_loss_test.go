package store

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/powercut"
)

// Each write is the last one before its power cut, so no later sync can save it.
func TestPowerLoss_KeepsEachWrite(t *testing.T) {
	for name, write := range map[string]func(*testing.T, *Store){
		"entry": func(t *testing.T, s *Store) { must(t, s.StoreLog(entry(10, 0))) },
		"term":  func(t *testing.T, s *Store) { must(t, s.SetUint64([]byte(KeyCurrentTerm), 3)) },
		"vote": func(t *testing.T, s *Store) {
			must(t, s.SetUint64([]byte(keyLastVoteTerm), 3))
			must(t, s.Set([]byte(keyLastVoteCand), []byte("m3")))
		},
		"snapshot": func(t *testing.T, s *Store) { snapshot(t, s, 9) },
		"truncation": func(t *testing.T, s *Store) {
			// The kernel writes the watermark eventually. If it stayed that high, the log would look corrupt.
			must(t, s.mark.file.Sync())
			must(t, s.DeleteRange(8, 9))
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := powercut.New(t)
			dir := filepath.Join(disk.Dir, "raft")
			s := populate(t, dir)
			write(t, s)
			want := contents(t, s)
			disk.Cut(t)
			_ = s.Close() // the disk has no power
			disk.Restore(t)

			s = open(t, dir)
			defer s.Close()
			if diff := cmp.Diff(want, contents(t, s), cmp.AllowUnexported(hardState{})); diff != "" {
				t.Errorf("contents (-before +after):\n%s", diff)
			}
		})
	}
}
