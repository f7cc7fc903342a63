package dirtree

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// unprivileged returns a directory and makes permissions apply until the test ends.
func unprivileged(t *testing.T) Root {
	t.Helper()
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	must(t, err)
	t.Cleanup(func() { root.Close() })
	if os.Geteuid() == 0 {
		const nobody = 65534
		if err := errors.Join(os.Chown(dir, nobody, -1), syscall.Seteuid(nobody)); err != nil {
			t.Skipf("cannot drop root's permissions: %v", err)
		}
		t.Cleanup(func() { must(t, syscall.Seteuid(0)) })
	}
	return Root{Root: root}
}

func wantRemoved(t *testing.T, root Root, name string) {
	t.Helper()
	must(t, Remove(root, name))
	if _, err := root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after Remove: got %v, want no such file", err)
	}
}

func TestRemove_DirectoriesWithoutPermissions(t *testing.T) {
	root := unprivileged(t)
	for _, mode := range []fs.FileMode{0, 0o100, 0o200, 0o400, 0o500} {
		must(t, root.MkdirAll("job/a/b", 0o700), root.WriteFile("job/a/b/file", nil, 0),
			root.Chmod("job/a/b", mode), root.Chmod("job/a", mode), root.Chmod("job", mode))
		wantRemoved(t, root, "job")
	}
	wantRemoved(t, root, "job/missing")
}

func TestRemove_DeeperThanOpenFileLimit(t *testing.T) {
	root := unprivileged(t)
	must(t, root.Mkdir("job", 0o700))
	for range 200 {
		must(t, root.Mkdir("new", 0o700), root.Rename("job", "new/a-name-that-makes-the-path-too-long"), root.Rename("new", "job"))
	}
	var limit syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit), syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 64, Max: limit.Max}))
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
	wantRemoved(t, root, "job")
}

func TestRemove_StaysInsideTheTree(t *testing.T) {
	dir := t.TempDir()
	opened, err := os.OpenRoot(dir)
	must(t, err)
	defer opened.Close()
	root := Root{Root: opened}
	must(t, root.Mkdir("job", 0o700), root.Mkdir("other", 0o700), root.WriteFile("other/file", make([]byte, 1<<20), 0o600),
		root.Symlink("../other", "job/link"), root.Symlink("loop", "job/loop"), unix.Mkfifo(filepath.Join(dir, "job", "fifo"), 0o600))
	if got := Size(t.Context(), root, "job", 0); got >= 1<<20 {
		t.Errorf("size: got %d, want less than the link's target", got)
	}
	wantRemoved(t, root, "job")
	if _, err := root.Stat("other/file"); err != nil {
		t.Errorf("the link's target: %v", err)
	}
}

func TestWalk_StopsWhenDirectoryIsMoved(t *testing.T) {
	root := unprivileged(t)
	must(t, root.MkdirAll("job/a/b", 0o700), root.Mkdir("other", 0o700))
	err := walker{
		enter: func(_ int, name string, _ *unix.Stat_t) error {
			if name == "b" {
				return root.Rename("job/a", "other/a")
			}
			return nil
		},
		leave: func(_ int, name string, _ bool) error {
			if name != "b" {
				t.Errorf("left %s through a directory outside the tree", name)
			}
			return nil
		},
	}.walk(root, "job")
	if err == nil {
		t.Error("got no error")
	}
}

// A job that runs as root can unpack an archive with its owners.
func TestRemove_SameUserHasNoForeignDirectories(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	opened, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer opened.Close()
	root := Root{Root: opened, SameUser: true}
	must(t, root.MkdirAll("job/unpacked/a/b", 0o700), root.Chown("job/unpacked", 5001, -1))
	wantRemoved(t, root, "job")
	if _, err := root.Lstat(ForeignDir); err == nil {
		t.Error("a directory was set aside")
	}
}
