package secretkeys

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func withNewKey(t *testing.T, path string) *Set {
	t.Helper()
	id, addErr := AddKey(path)
	set, err := Load(path)
	if err := errors.Join(addErr, err); err != nil || set.Primary != id {
		t.Fatalf("key %s is not the primary key: %v", id, err)
	}
	return set
}

func TestSet_DecryptsOnlyForOwnerNameAndKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	old, rotated := withNewKey(t, path), withNewKey(t, path)
	s := old.Encrypt("ann", "db", "hunter2")
	if got, err := rotated.Decrypt(s); got != "hunter2" {
		t.Errorf("after a rotation: got %q, %v", got.Reveal(), err)
	}
	if _, err := old.Decrypt(rotated.Encrypt("ann", "db", "x")); !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("without the key: got %v, want ErrUnavailable", err)
	}
	for _, moved := range [][2]string{{"bob", "db"}, {"ann", "s3"}, {"an", "ndb"}} {
		s.Owner, s.Name = moved[0], moved[1]
		if _, err := old.Decrypt(s); !errors.Is(err, model.ErrRejected) {
			t.Errorf("as %v: got %v, want ErrRejected", moved, err)
		}
	}
}

func TestLoad_RejectsPublicAndCorruptFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	withNewKey(t, path)
	os.Chmod(path, 0o604)
	if _, err := Load(path); err == nil {
		t.Error("loaded a public file")
	}
	os.Chmod(path, 0o600)
	for _, text := range []string{"", "hunter22"} {
		os.WriteFile(path, []byte(text), 0o600)
		if _, err := Load(path); err == nil || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%q: got %v, want an error without the content", text, err)
		}
	}
	if _, err := AddKey(path); err == nil {
		t.Error("added a key to an unrelated file")
	}
}

func TestParse_SkipsCommentsAndEmptyLines(t *testing.T) {
	const key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
	clean, _ := parse("f", key)
	if got, err := parse("f", "# since May\n\n"+key+"\u00a0# primary\n\n"); err != nil || got.Primary != clean.Primary {
		t.Errorf("got %v, %v; want the primary key %s", got, err, clean.Primary)
	}
}
