//go:build e2e

package e2e

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Glob returns the files in dir that match pattern. It fails the test if there are none.
func Glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return found
}

// ReadText returns the contents of a file.
func ReadText(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// fileHashes returns the checksum of each file under dir.
func fileHashes(t *testing.T, dir string) map[string]string {
	t.Helper()
	hashes, files := map[string]string{}, os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		hashes[path] = fmt.Sprintf("%x", sha256.Sum256(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return hashes
}

// CopyBinary atomically installs a copy of the binary under test.
func CopyBinary(t *testing.T, to string) {
	t.Helper()
	InstallBinary(t, Binary, to)
}

// InstallBinary replaces the file to with a copy of from atomically, as a package manager does.
func InstallBinary(t *testing.T, from, to string) {
	t.Helper()
	in, err := os.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = in.Close() }()
	out, err := os.OpenFile(to+".new", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(out, in); err != nil {
		t.Fatal(err)
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(to+".new", to); err != nil {
		t.Fatal(err)
	}
}

// RepoPath returns the absolute path of a file of the repository.
// All packages that use the harness are three levels below the root.
func RepoPath(path string) string {
	dir, _ := os.Getwd() // without it, the path is relative
	return filepath.Join(dir, "..", "..", "..", path)
}
