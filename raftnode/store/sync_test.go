package store

import (
	"errors"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/test/support/fliptest"
)

// Killing a process cannot show a missing sync, because the page cache survives it.
func TestStore_SyncsBeforeReturning(t *testing.T) {
	for name, write := range map[string]func(*Store) error{
		"entry": func(s *Store) error { return s.StoreLog(entry(10, 0)) },
		"term":  func(s *Store) error { return s.SetUint64([]byte(KeyCurrentTerm), 3) },
		"vote":  func(s *Store) error { return s.Set([]byte(keyLastVoteCand), []byte("m3")) },
		"snapshot": func(s *Store) error {
			_, trans := raft.NewInmemTransport("")
			sink, err := s.Create(1, 9, 2, raft.Configuration{}, 1, trans)
			if err != nil {
				return err
			}
			return sink.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := populate(t, t.TempDir())
			defer s.Close()
			if err := fliptest.FailSyncs(func() error { return write(s) }); !errors.Is(err, syscall.EIO) {
				t.Errorf("got %v while syncs fail, want EIO", err)
			}
		})
	}
}
