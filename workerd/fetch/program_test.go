//go:build linux

package fetch

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/workdir"
)

const app1 = model.AppID("app-20261130061500-0001")

func ref(n int) model.ExecutorRef {
	return model.ExecutorRef{App: app1, Executor: model.ExecutorID(n)}
}

// programOf returns a launch request for a program with the given contents.
func programOf(text string) (*model.LaunchRequest, []byte) {
	data := []byte(text)
	sum := sha256.Sum256(data)
	return &model.LaunchRequest{
		Ref:  ref(1),
		Spec: model.AppSpec{Kind: model.AppKindDriver, DriverAddr: "d:1", Program: model.Program{SHA256: hex.EncodeToString(sum[:]), Bytes: int64(len(data))}},
	}, data
}

// sourceOf serves data in chunks of 1,000 bytes.
func sourceOf(data []byte) Source {
	return func(_ context.Context, _ *model.LaunchRequest, offset int64, write func([]byte) error) error {
		for at := int(offset); at < len(data); at += 1000 {
			if err := write(data[at:min(at+1000, len(data))]); err != nil {
				return err
			}
		}
		return nil
	}
}

func testCache(t *testing.T, budget int64, read Source) *Cache {
	t.Helper()
	var ownUser *workdir.Account
	c, err := Open(filepath.Join(t.TempDir(), workdir.ProgramsDir), budget, testLogger(t), read, ownUser.Open)
	if err != nil {
		t.Fatal(err)
	}
	c.inUse = func(fs.FileInfo) (bool, error) { return false, nil }
	t.Cleanup(c.Close)
	return c
}

// files lists the names in a cache.
func (c *Cache) files(t *testing.T) []string {
	t.Helper()
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

func get(t *testing.T, c *Cache, o *model.LaunchRequest) (string, error) {
	t.Helper()
	path, release, err := c.Program(t.Context(), o, func() {})
	if err == nil {
		release()
	}
	return path, err
}

func TestProgram_SharedDownload(t *testing.T) {
	o, data := programOf(strings.Repeat("program", 10_000))
	var reads atomic.Int32
	all := make(chan struct{})
	c := testCache(t, 1<<20, func(ctx context.Context, o *model.LaunchRequest, offset int64, write func([]byte) error) error {
		reads.Add(1)
		<-all
		return sourceOf(data)(ctx, o, offset, write)
	})
	var waiting, done sync.WaitGroup
	for range 20 {
		waiting.Add(1)
		done.Go(func() {
			path, release, err := c.Program(t.Context(), o, waiting.Done)
			if err != nil {
				t.Error(err)
				return
			}
			defer release()
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%d bytes, %v", len(got), err)
			}
			if st, err := os.Stat(path); err != nil || st.Mode() != 0o700 {
				t.Errorf("%v, %v", st.Mode(), err)
			}
		})
	}
	waiting.Wait()
	close(all)
	done.Wait()
	if n := reads.Load(); n != 1 {
		t.Errorf("downloaded %d times, want 1", n)
	}
	// The cache survives a restart.
	again, err := Open(c.dir, 1<<20, testLogger(t), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if _, err := get(t, again, o); err != nil {
		t.Errorf("after a restart: %v", err)
	}
}

func TestProgram_ResumesDownload(t *testing.T) {
	o, data := programOf(strings.Repeat("0123456789", 1000))
	var offsets []int64
	c := testCache(t, 1<<20, func(_ context.Context, _ *model.LaunchRequest, offset int64, write func([]byte) error) error {
		offsets = append(offsets, offset)
		if err := write(data[offset:min(offset+4000, int64(len(data)))]); err != nil {
			return err
		}
		if offset+4000 < int64(len(data)) {
			return fmt.Errorf("%w: cut", model.ErrUnavailable)
		}
		return nil
	})
	path, err := get(t, c, o)
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(path); !bytes.Equal(got, data) || fmt.Sprint(offsets) != "[0 4000 8000]" {
		t.Errorf("%d bytes from %v", len(got), offsets)
	}
}

func TestProgram_UnreachableDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, data := programOf(strings.Repeat("0123456789", 1000))
		c := testCache(t, 1<<20, func(_ context.Context, _ *model.LaunchRequest, offset int64, write func([]byte) error) error {
			if offset == 0 {
				return errors.Join(write(data[:100]), fmt.Errorf("%w: cut", model.ErrUnavailable))
			}
			return fmt.Errorf("%w: connection refused", model.ErrUnavailable)
		})
		began := time.Now()
		_, err := get(t, c, o)
		if took := time.Since(began); took < stallTimeout || took > stallTimeout+2*backoffMax {
			t.Errorf("failed after %s, want %s", took, stallTimeout)
		}
		if err == nil || !strings.Contains(err.Error(), "download from driver at d:1: unavailable: connection refused") {
			t.Errorf("err = %v", err)
		}
		if left := c.files(t); len(left) > 0 {
			t.Errorf("left: %q", left)
		}
	})
}

func TestProgram_FailureLeavesNoFiles(t *testing.T) {
	o, data := programOf(strings.Repeat("x", 5000))
	wrong := bytes.Repeat([]byte("y"), 5000)
	for name, c := range map[string]struct {
		read Source
		want string
	}{
		"another program": {sourceOf(wrong), "digest mismatch"},
		"too long":        {sourceOf(append(bytes.Clone(data), 'z')), "more than the 5000 bytes"},
		"rejected": {func(context.Context, *model.LaunchRequest, int64, func([]byte) error) error {
			return model.ErrUnauthenticated
		}, "unauthenticated"},
		"a driver's error": {func(context.Context, *model.LaunchRequest, int64, func([]byte) error) error { return model.ErrNotFound }, "download from driver at d:1: not found"},
	} {
		t.Run(name, func(t *testing.T) {
			cache := testCache(t, 1<<20, c.read)
			_, err := get(t, cache, o)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "program sha256:"+o.Spec.Program.SHA256[:12]) {
				t.Errorf("%v, want %s", err, c.want)
			}
			if left := cache.files(t); len(left) > 0 {
				t.Errorf("left: %q", left)
			}
			cache.read = sourceOf(data)
			if _, err := get(t, cache, o); err != nil {
				t.Errorf("the next attempt: %v", err)
			}
		})
	}
}

func TestProgram_DiskFull(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{{syscall.ENOSPC, "no space left on the worker's disk"}, {syscall.EIO, "write to the worker's disk"}} {
		if err := diskError(&fs.PathError{Op: "write", Path: "p", Err: c.err}); !strings.Contains(err.Error(), c.want) || !errors.Is(err, c.err) {
			t.Errorf("%v: %v", c.err, err)
		}
	}
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	o, data := programOf("data")
	w := &programWriter{to: full, hash: sha256.New(), transfer: &transfer{bytes: o.Spec.Program.Bytes}}
	if err := w.write(data); err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Errorf("writing to a full device: %v", err)
	}
}

func TestCache_EvictsLeastRecentlyUsed(t *testing.T) {
	requests := map[string]*model.LaunchRequest{}
	byDigest := map[string][]byte{}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		o, data := programOf(strings.Repeat(name, 1000))
		requests[name], byDigest[o.Spec.Program.SHA256] = o, data
	}
	c := testCache(t, 3500, func(ctx context.Context, o *model.LaunchRequest, offset int64, write func([]byte) error) error {
		return sourceOf(byDigest[o.Spec.Program.SHA256])(ctx, o, offset, write)
	})
	at := time.Now().Add(-time.Hour)
	use := func(name string) {
		t.Helper()
		path, err := get(t, c, requests[name])
		if err != nil {
			t.Fatal(err)
		}
		at = at.Add(time.Minute)
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
	has := func(names string) {
		t.Helper()
		for name, o := range requests {
			_, err := os.Stat(filepath.Join(c.dir, o.Spec.Program.SHA256))
			if (err == nil) != strings.Contains(names, name) {
				t.Errorf("program %s: %v, want to have %s", name, err, names)
			}
		}
	}
	use("a")
	use("b")
	use("c")
	use("a") // b is the oldest now
	use("d")
	has("acd")
	// c is the oldest but is executing; a is pinned by a launch.
	c.inUse = func(f fs.FileInfo) (bool, error) { return f.Name() == requests["c"].Spec.Program.SHA256, nil }
	held, release, err := c.Program(t.Context(), requests["a"], func() {})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(held, time.Time{}, time.Unix(1, 0)); err != nil { // make it the least recently used
		t.Fatal(err)
	}
	use("e")
	has("ace")
	c.inUse = func(fs.FileInfo) (bool, error) { return true, nil }
	if _, err := get(t, c, requests["b"]); !errors.Is(err, model.ErrTooLarge) || !strings.Contains(err.Error(), "programs in use") {
		t.Errorf("with everything in use: %v", err)
	}
	release()
	has("ace")
	if big, _ := programOf(strings.Repeat("x", 4000)); true {
		if _, err := get(t, c, big); !errors.Is(err, model.ErrTooLarge) {
			t.Errorf("a program larger than the budget: %v", err)
		}
	}
}

func TestIsExecuting_DetectsOwnBinary(t *testing.T) {
	own, err := os.Stat("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	if runs, err := isExecuting(own); !runs || err != nil {
		t.Errorf("this test: %v, %v", runs, err)
	}
	other := filepath.Join(t.TempDir(), "idle")
	if err := os.WriteFile(other, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(other)
	if err != nil {
		t.Fatal(err)
	}
	if runs, err := isExecuting(st); runs || err != nil {
		t.Errorf("an idle file: %v, %v", runs, err)
	}
}

func TestProgram_PrefersMatchingLocalPath(t *testing.T) {
	o, data := programOf(strings.Repeat("here", 1000))
	path := filepath.Join(t.TempDir(), "program")
	asked := 0
	read := func(ctx context.Context, o *model.LaunchRequest, offset int64, write func([]byte) error) error {
		asked++
		return sourceOf(data)(ctx, o, offset, write)
	}
	o.Spec.Program.Path = path
	for _, there := range []struct {
		what  string
		data  []byte
		asked int
	}{{"nothing", nil, 1}, {"another one", bytes.Repeat([]byte("hers"), 1000), 1}, {"a shorter one", []byte("x"), 1}, {"the program", data, 0}} {
		if there.data != nil {
			if err := os.WriteFile(path, there.data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		asked = 0
		c := testCache(t, 1<<20, read)
		got, err := get(t, c, o)
		if err != nil || asked != there.asked {
			t.Errorf("%s at the path: driver asked %d times, %v", there.what, asked, err)
			continue
		}
		if whole, _ := os.ReadFile(got); !bytes.Equal(whole, data) {
			t.Errorf("%s at the path: got %d bytes", there.what, len(whole))
		}
	}
}

func TestCache_RemovesPartialFilesOnOpen(t *testing.T) {
	dir := t.TempDir()
	part := filepath.Join(dir, strings.Repeat("a", 64)+".123"+partSuffix)
	if err := os.WriteFile(part, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Open(dir, 1<<20, testLogger(t), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if left := c.files(t); len(left) != 0 {
		t.Errorf("left: %q", left)
	}
}

func TestProgram_TransferOutlivesWaiter(t *testing.T) {
	o, data := programOf("slow")
	slow := make(chan struct{})
	c := testCache(t, 1<<20, func(ctx context.Context, o *model.LaunchRequest, offset int64, write func([]byte) error) error {
		<-slow
		return sourceOf(data)(ctx, o, offset, write)
	})
	ctx, cancel := context.WithCancelCause(t.Context())
	_, _, err := c.Program(ctx, o, func() { cancel(reconcile.ErrKilledDuringFetch) })
	if !errors.Is(err, reconcile.ErrKilledDuringFetch) || !strings.Contains(err.Error(), "0 of 4 bytes") {
		t.Errorf("err = %v", err)
	}
	close(slow)
	if _, err := get(t, c, o); err != nil {
		t.Errorf("second request: %v", err)
	}
}

func TestAccount_RestrictsLocalFetch(t *testing.T) {
	u, dir := testAccount(t)
	o, data := programOf("the worker's key")
	key := dir + "/key"
	if err := errors.Join(os.WriteFile(key, data, 0o600), os.Chmod(key, 0o640)); err != nil {
		t.Fatal(err)
	}
	c := testCache(t, 1<<20, sourceOf(make([]byte, len(data))))
	c.openLocal, o.Spec.Program.Path = u.Open, key
	if _, err := get(t, c, o); err == nil {
		t.Error("the key was fetched as a program")
	}
	if _, err := fetchArtifact(t, c, artifactAt("file://"+key, data)); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("as an artifact: got %v", err)
	}
}

// testAccount returns the user "nobody" and a root-owned directory that it can traverse.
func testAccount(t *testing.T) (u *workdir.Account, dir string) {
	t.Helper()
	u, err := workdir.LookupAccount("nobody", os.Geteuid())
	if err != nil {
		t.Skip(err)
	}
	dir = t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), workdir.TraverseMode), os.Chmod(dir, workdir.TraverseMode)); err != nil {
		t.Fatal(err)
	}
	return u, dir
}

func testLogger(t *testing.T) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: t.Output()})
}

func TestClose_DoesNotWaitForBlockedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, data := programOf("on a hung mount")
		o.Spec.Program.Path = "/mnt/program"
		c, mounted := testCache(t, 1<<20, sourceOf(data)), make(chan struct{})
		defer close(mounted)
		c.openLocal = func(string) (*os.File, error) {
			<-mounted
			return nil, os.ErrNotExist
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := c.Program(ctx, o, func() {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		c.Close() // synctest fails on a deadlock
	})
}
