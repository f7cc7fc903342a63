//go:build linux

package fetch

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// anyone is an unverified owner on a worker that does not switch users.
var anyone = Owner{Open: (*account.Account)(nil).Open, Dial: (*account.Account)(nil).Dial}

func testCache(t *testing.T, budget int64) *Cache {
	t.Helper()
	c, err := Open(filepath.Join(t.TempDir(), workdir.ArtifactsDir), budget, testLogger(t))
	if err != nil {
		t.Fatal(err)
	}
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

// serverFunc is an HTTP server without a network. It returns the body of the response.
type serverFunc func(*http.Request) ([]byte, error)

func (f serverFunc) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := f(r)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: http.StatusOK, ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
	}, nil
}

// servedCache returns a cache that downloads from serve.
func servedCache(t *testing.T, budget int64, serve serverFunc) *Cache {
	t.Helper()
	c := testCache(t, budget)
	c.client = func(Owner) *http.Client { return &http.Client{Transport: serve} }
	return c
}

func TestCache_SurvivesRestart(t *testing.T) {
	testtier.Real(t)
	data := []byte("artifact")
	a := artifactAt("http://files/job", data)
	c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) { return data, nil })
	if _, err := fetchArtifact(t, c, a); err != nil {
		t.Fatal(err)
	}
	again, err := Open(c.dir, 1<<20, testLogger(t))
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	_, release, err := again.Artifact(t.Context(), a, anyone, func() { t.Error("cache miss after a restart") })
	if err != nil {
		t.Fatal(err)
	}
	release()
}

func TestCache_ReadsFileAgainOnlyAfterChange(t *testing.T) {
	data := []byte("artifact")
	a := artifactAt("http://files/job", data)
	c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) { return data, nil })
	path := filepath.Join(c.dir, a.SHA256)
	events, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Close(events) }()
	if _, err := syscall.InotifyAddWatch(events, path, syscall.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	use := func(when string, wantRead bool) {
		t.Helper()
		buf := make([]byte, 4096)
		_, _ = syscall.Read(events, buf)
		_, _, err := c.Artifact(t.Context(), a, anyone, func() {})
		if n, _ := syscall.Read(events, buf); err != nil || (n > 0) != wantRead {
			t.Errorf("%s: read = %v, %v; want %v", when, n > 0, err, wantRead)
		}
	}
	use("first use", true)
	use("second use", false)
	if err := os.WriteFile(path, []byte("tampered"), 0o600); err != nil {
		t.Fatal(err)
	}
	use("after a change", true)
	if got, err := os.ReadFile(path); !bytes.Equal(got, data) {
		t.Errorf("got %q, %v; want %q", got, err, data)
	}
}

func TestCache_RetriesUnreachableServerUntilStallTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) { return nil, syscall.ECONNREFUSED })
		took, err := timedFetch(t, c, "http://files/job", nil)
		if took < stallTimeout || took > stallTimeout+2*backoffMax {
			t.Errorf("failed after %s, want %s", took, stallTimeout)
		}
		if err == nil || !strings.Contains(err.Error(), "connection refused") {
			t.Errorf("err = %v", err)
		}
	})
}

func TestCache_DoesNotRememberFailure(t *testing.T) {
	testtier.Real(t)
	served := []byte("another")
	c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) { return served, nil })
	a := artifactAt("http://files/job", []byte("wanted"))
	if _, err := fetchArtifact(t, c, a); err == nil || !strings.Contains(err.Error(), "artifact "+a.Name) {
		t.Errorf("got %v, want an error that names the artifact", err)
	}
	served = []byte("wanted")
	if _, err := fetchArtifact(t, c, a); err != nil {
		t.Errorf("the next attempt: %v", err)
	}
}

func TestCache_DiskFull(t *testing.T) {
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
	data := []byte("data")
	w := &download{part: full, hash: sha256.New(), transfer: &transfer{allocated: int64(len(data))}}
	if err := w.write(data); err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Errorf("writing to a full device: %v", err)
	}
}

func TestCache_EvictsLeastRecentlyUsed(t *testing.T) {
	testtier.Real(t)
	artifact := func(name string) model.Artifact {
		return artifactAt("http://"+name, bytes.Repeat([]byte(name), 1000))
	}
	c := servedCache(t, 3500, func(r *http.Request) ([]byte, error) { return bytes.Repeat([]byte(r.Host), 1000), nil })
	pin := func(name string) (path string, release func()) {
		t.Helper()
		path, release, err := c.Artifact(t.Context(), artifact(name), anyone, func() {})
		if err != nil {
			t.Fatal(err)
		}
		return path, release
	}
	at := time.Now().Add(-time.Hour)
	use := func(name string) {
		t.Helper()
		path, release := pin(name)
		release()
		at = at.Add(time.Minute)
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
	has := func(names string) {
		t.Helper()
		for name := range strings.SplitSeq("abcde", "") {
			_, err := os.Stat(filepath.Join(c.dir, artifact(name).SHA256))
			if (err == nil) != strings.Contains(names, name) {
				t.Errorf("artifact %s: %v, want to have %s", name, err, names)
			}
		}
	}
	use("a")
	use("b")
	use("c")
	use("a") // b is the oldest now
	use("d")
	has("acd")
	held, release := pin("a")
	if err := os.Chtimes(held, time.Time{}, time.Unix(1, 0)); err != nil { // make it the least recently used
		t.Fatal(err)
	}
	use("e")
	has("ade")
	pin("d")
	pin("e")
	if _, err := fetchArtifact(t, c, artifact("b")); !errors.Is(err, model.ErrTooLarge) || !strings.Contains(err.Error(), "artifacts in use") {
		t.Errorf("with everything in use: %v", err)
	}
	release()
	has("ade")
}

func TestCache_RemovesPartialFilesOnOpen(t *testing.T) {
	dir := t.TempDir()
	part := filepath.Join(dir, strings.Repeat("a", 64)+".123"+partSuffix)
	if err := os.WriteFile(part, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Open(dir, 1<<20, testLogger(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if left := c.files(t); len(left) != 0 {
		t.Errorf("left: %q", left)
	}
}

func TestCache_FetchesAgainAfterKill(t *testing.T) {
	testtier.Real(t)
	data, slow := []byte("slow"), make(chan struct{})
	a := artifactAt("http://files/job", data)
	c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) {
		<-slow
		return data, nil
	})
	ctx, cancel := context.WithCancelCause(t.Context())
	_, _, err := c.Artifact(ctx, a, anyone, func() { cancel(reconcile.ErrKilledDuringFetch) })
	if !errors.Is(err, reconcile.ErrKilledDuringFetch) || !strings.Contains(err.Error(), "download incomplete") {
		t.Errorf("err = %v", err)
	}
	close(slow)
	if _, err := fetchArtifact(t, c, a); err != nil {
		t.Errorf("second request: %v", err)
	}
}

func TestCache_DigestYieldsNothingToAnotherOwner(t *testing.T) {
	data, path := []byte("ann's data"), filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	c, a := testCache(t, 1<<20), artifactAt("file://"+path, data)
	if _, _, err := c.Artifact(t.Context(), a, Owner{Name: "ann", Open: os.Open}, func() {}); err != nil {
		t.Fatal(err)
	}
	denied := func(string) (*os.File, error) { return nil, fs.ErrPermission }
	for name, want := range map[string]error{"ann": nil, "bob": fs.ErrPermission, "": fs.ErrPermission} {
		if _, _, err := c.Artifact(t.Context(), a, Owner{Name: name, Open: denied}, func() {}); !errors.Is(err, want) {
			t.Errorf("owner %q: got %v, want %v", name, err, want)
		}
	}
}

func testLogger(t *testing.T) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: t.Output()})
}

func TestClose_DoesNotWaitForBlockedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := artifactAt("file:///mnt/program", []byte("on a hung mount"))
		c, mounted := testCache(t, 1<<20), make(chan struct{})
		defer close(mounted)
		blocked := Owner{Open: func(string) (*os.File, error) {
			<-mounted
			return nil, os.ErrNotExist
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := c.Artifact(ctx, a, blocked, func() {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		c.Close() // synctest fails on a deadlock
	})
}

func TestCache_ExpiresUnusedFilesWithinItsBudget(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := servedCache(t, 1<<20, func(r *http.Request) ([]byte, error) { return []byte(r.URL.Host), nil })
		use := func(name string) string {
			a := artifactAt("http://"+name, []byte(name))
			if _, err := fetchArtifact(t, c, a); err != nil {
				t.Fatal(err)
			}
			return keyOf(a, anyone.Name)
		}
		use("once")
		use("often")
		time.Sleep(maxUnused)
		often := use("often")
		time.Sleep(time.Minute)
		want := []string{often, use("new")}
		slices.Sort(want)
		if got := c.files(t); !slices.Equal(got, want) {
			t.Errorf("got files %q, want %q", got, want)
		}
	})
}
