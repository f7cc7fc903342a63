package recordlog

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/powercut"
)

func TestPowerLoss_KeepsRecordsAfterSync(t *testing.T) {
	for name, finish := range map[string]func(*Log) error{
		"SyncDelay": func(*Log) error {
			time.Sleep(SyncDelay)
			synctest.Wait()
			return nil
		},
		"Close":   (*Log).Close,
		"Rewrite": func(l *Log) error { return l.Rewrite([]byte("first"), []byte("second")) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := powercut.New(t)
			path := filepath.Join(disk.Dir, "log")
			synctest.Test(t, func(t *testing.T) {
				l := create(t, path, "first")
				if err := l.Append([]byte("second")); err != nil {
					t.Fatal(err)
				}
				if err := finish(l); err != nil {
					t.Fatal(err)
				}
				disk.Cut(t)
			})
			disk.Restore(t)
			got, _ := read(t, path)
			if diff := cmp.Diff([]string{"first", "second"}, got); diff != "" {
				t.Errorf("records (-want +got):\n%s", diff)
			}
		})
	}
}
