package projectzip

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// extract unpacks entries without content into a directory that has the file "kept".
func extract(t *testing.T, entries ...*zip.FileHeader) (dir string, err error) {
	t.Helper()
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	for _, entry := range entries {
		if _, err := w.CreateRaw(entry); err != nil {
			t.Fatal(err)
		}
	}
	_ = w.Close()
	dir = t.TempDir()
	for name, data := range map[string][]byte{Name: archive.Bytes(), "kept": []byte("own")} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir, Extract(t.Context(), dir, dir)
}

func TestExtract_CreatesOnlyPrivateFilesAndDirectories(t *testing.T) {
	link, setuid := &zip.FileHeader{Name: "a/link"}, &zip.FileHeader{Name: "a/run"}
	link.SetMode(fs.ModeSymlink | 0o666)
	setuid.SetMode(fs.ModeSetuid | 0o777)
	dir, err := extract(t, &zip.FileHeader{Name: "a/"}, link, setuid, &zip.FileHeader{Name: "kept"})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]fs.FileMode{"a": fs.ModeDir | 0o700, "a/link": 0o600, "a/run": 0o700} {
		if info, err := os.Lstat(filepath.Join(dir, name)); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v, %v, want the mode %v", name, info, err, want)
		}
	}
	if text, _ := os.ReadFile(filepath.Join(dir, "kept")); string(text) != "own" {
		t.Errorf("an existing file became %q", text)
	}
}

func TestExtract_PutsEachFileIntoItsOwnDirectory(t *testing.T) {
	var entries []*zip.FileHeader
	for _, name := range []string{"a/", "a/1", "a/b/", "a/b/2", "a/3", "4", "c/", "c/1", "missing/5"} {
		entries = append(entries, &zip.FileHeader{Name: name})
	}
	dir, err := extract(t, entries...)
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got the error %v, want one about the missing directory", err)
	}
	for _, entry := range entries[:len(entries)-1] {
		if _, err := os.Stat(filepath.Join(dir, entry.Name)); err != nil {
			t.Error(err)
		}
	}
}

func TestExtract_RefusesAHostileArchiveBeforeItWrites(t *testing.T) {
	many := func(n int, comment string) (entries []*zip.FileHeader) {
		for i := range n {
			entries = append(entries, &zip.FileHeader{Name: fmt.Sprint(i), Comment: comment})
		}
		return entries
	}
	for name, entries := range map[string][]*zip.FileHeader{
		"parent":        {{Name: "../x"}},
		"absolute":      {{Name: "/x"}},
		"log":           {{Name: "stderr/"}},
		"worker's file": {{Name: ".hearth-tls/x"}},
		"bomb":          {{Name: "a", UncompressedSize64: MaxBytes}, {Name: "b", UncompressedSize64: 1}},
		"many entries":  many(MaxEntries, ""),
		"large index":   many(300, strings.Repeat("x", 60_000)),
	} {
		dir, err := extract(t, append([]*zip.FileHeader{{Name: "first"}}, entries...)...)
		if files, _ := os.ReadDir(dir); err == nil || len(files) != 2 {
			t.Errorf("%s: got %v and %d files, want an error and no new file", name, err, len(files))
		}
	}
}
