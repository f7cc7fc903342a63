//go:build linux

package fetch

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math/rand"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/reconcile"
)

func artifactAt(url string, data []byte) model.Artifact {
	sum := sha256.Sum256(data)
	return model.Artifact{URL: url, SHA256: hex.EncodeToString(sum[:]), Name: "bin/driver", Executable: true}
}

func startServer(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func fetchArtifact(t *testing.T, c *Cache, a model.Artifact) ([]byte, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	path, release, err := c.Artifact(ctx, a, anyone, func() {})
	if err != nil {
		return nil, err
	}
	defer release()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data, nil
}

func TestArtifact_SharedDownload(t *testing.T) {
	testtier.Real(t)
	data := bytes.Repeat([]byte("artifact"), 50_000)
	var asked atomic.Int32
	url := startServer(t, func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		_, _ = w.Write(data)
	})
	c := testCache(t, 64<<20)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if got, err := fetchArtifact(t, c, artifactAt(url, data)); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%d bytes, %v", len(got), err)
			}
		})
	}
	all.Wait()
	if got, err := fetchArtifact(t, c, artifactAt(url+"/elsewhere", data)); err != nil || !bytes.Equal(got, data) {
		t.Errorf("from the cache: %d bytes, %v", len(got), err)
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("got %d requests, want 1", n)
	}
}

func TestArtifact_DigestMismatch(t *testing.T) {
	testtier.Real(t)
	url := startServer(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("another")) })
	c := testCache(t, 64<<20)
	_, err := fetchArtifact(t, c, artifactAt(url, []byte("wanted")))
	if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), "digest") || len(c.files(t)) != 0 {
		t.Errorf("%v; kept %v", err, c.files(t))
	}
}

func TestArtifact_NotFound(t *testing.T) {
	testtier.Real(t)
	url := startServer(t, http.NotFound)
	_, err := fetchArtifact(t, testCache(t, 64<<20), artifactAt(url, nil))
	if !errors.Is(err, model.ErrNotFound) || !strings.Contains(err.Error(), url) {
		t.Errorf("got %v", err)
	}
}

func TestArtifact_ResumesWithRange(t *testing.T) {
	testtier.Real(t)
	data := bytes.Repeat([]byte("0123456789"), 100_000)
	var ranges []string
	url := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		ranges = append(ranges, r.Header.Get("Range"))
		switch len(ranges) {
		case 1: // breaks in the middle
			w.Header().Set("Content-Length", "1000000")
			_, _ = w.Write(data[:400_000])
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
		}
	})
	got, err := fetchArtifact(t, testCache(t, 64<<20), artifactAt(url, data))
	if err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	if len(ranges) != 3 || ranges[0] != "" || !strings.HasPrefix(ranges[2], "bytes=") {
		t.Errorf("requested ranges %q", ranges)
	}
}

func TestArtifact_RestartsWithoutRangeSupport(t *testing.T) {
	testtier.Real(t)
	data := bytes.Repeat([]byte("0123456789"), 50_000)
	asked := 0
	url := startServer(t, func(w http.ResponseWriter, _ *http.Request) {
		if asked++; asked == 1 {
			_, _ = w.Write(data[:200_000])
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
		_, _ = w.Write(data) // ignore the Range header
	})
	if got, err := fetchArtifact(t, testCache(t, 64<<20), artifactAt(url, data)); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestArtifact_ExceedsCacheSize(t *testing.T) {
	testtier.Real(t)
	data := bytes.Repeat([]byte("x"), 300_000)
	for name, h := range map[string]http.HandlerFunc{
		"announced": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "300000")
			_, _ = w.Write(data)
		},
		"not announced": func(w http.ResponseWriter, _ *http.Request) {
			_ = http.NewResponseController(w).Flush()
			_, _ = w.Write(data)
		},
	} {
		c := testCache(t, 100_000)
		if _, err := fetchArtifact(t, c, artifactAt(startServer(t, h), data)); !errors.Is(err, model.ErrTooLarge) || len(c.files(t)) != 0 {
			t.Errorf("%s: %v; kept %v", name, err, c.files(t))
		}
	}
}

func TestArtifact_FileURL(t *testing.T) {
	testtier.Real(t)
	data := []byte("#!/bin/sh\n")
	path := filepath.Join(t.TempDir(), "driver")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	c := testCache(t, 64<<20)
	if got, err := fetchArtifact(t, c, artifactAt("file://"+path, data)); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := fetchArtifact(t, c, artifactAt("file://"+t.TempDir(), []byte("dir"))); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("a directory: %v", err)
	}
}

// net/http must not decompress a gzip-encoded response before it is hashed.
func TestArtifact_HashesEncodedBytes(t *testing.T) {
	testtier.Real(t)
	var packed bytes.Buffer
	if err := gzip.NewWriter(&packed).Close(); err != nil {
		t.Fatal(err)
	}
	serve := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(packed.Bytes())
	}
	got, err := fetchArtifact(t, testCache(t, 1<<20), artifactAt(startServer(t, serve), packed.Bytes()))
	if err != nil || !bytes.Equal(got, packed.Bytes()) {
		t.Errorf("got %q, %v, want %q", got, err, packed.Bytes())
	}
}

// The query may hold credentials, and net/http includes the full URL in its errors.
func TestArtifact_RedactsQuery(t *testing.T) {
	testtier.Real(t)
	data := []byte("artifact")
	var asked atomic.Int32
	url := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch asked.Add(1) {
		case 1:
			http.NotFound(w, r)
		case 2:
			panic(http.ErrAbortHandler)
		case 3:
			w.Header().Set("Location", "/%zz?"+r.URL.RawQuery)
			w.WriteHeader(http.StatusFound)
		case 4:
			http.Redirect(w, r, "/mirror?"+r.URL.RawQuery, http.StatusFound)
		default:
			if r.URL.RawQuery != "sig=sesame" || strings.Contains(r.Referer(), "sesame") {
				t.Errorf("request for %s with referer %s", r.URL, r.Referer())
			}
			_, _ = w.Write(data)
		}
	})
	var log bytes.Buffer
	c := testCache(t, 1<<20)
	c.log = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Trace})
	for _, bad := range []string{url + "/gone", url + "/%zz", "file:///not/there"} {
		if _, err := fetchArtifact(t, c, artifactAt(bad+"?sig=sesame", data)); err == nil || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%s: got %v", bad, err)
		}
	}
	if _, err := fetchArtifact(t, c, artifactAt(url+"/job?sig=sesame", data)); err != nil {
		t.Error(err)
	}
	if got := log.String(); strings.Contains(got, "sesame") || !strings.Contains(got, url+"/job") {
		t.Errorf("the log has:\n%s", got)
	}
}

// slowCache returns a cache and the URL of an HTTP server on a simulated network. The server pauses
// before each piece and hangs if the pieces add up to less than size.
func slowCache(t *testing.T, pieces [][]byte, size int, pause time.Duration) (c *Cache, url string) {
	t.Helper()
	network := simnet.New(rand.New(rand.NewSource(1)))
	l, err := network.Host("files").Listen(":80")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(size))
		for _, p := range pieces {
			select {
			case <-time.After(pause):
			case <-r.Context().Done():
				return
			}
			_, _ = w.Write(p)
			_ = http.NewResponseController(w).Flush()
		}
		if len(bytes.Join(pieces, nil)) < size {
			<-r.Context().Done()
		}
	})}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	c = testCache(t, 64<<20)
	c.client = func(Owner) *http.Client { return Owner{Dial: network.Host("worker").Dial}.client() }
	return c, "http://files/job"
}

// timedFetch fetches an artifact and returns the elapsed time.
func timedFetch(t *testing.T, c *Cache, url string, data []byte) (time.Duration, error) {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 2*ArtifactTimeout)
	defer cancel()
	_, release, err := c.Artifact(ctx, artifactAt(url, data), anyone, func() {})
	if err == nil {
		release()
	} else if left := c.files(t); len(left) != 0 {
		t.Errorf("error %v left files behind: %q", err, left)
	}
	return time.Since(began), err
}

func TestArtifact_SlowDownloadSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pieces := make([][]byte, 100)
		for i := range pieces {
			pieces[i] = bytes.Repeat([]byte{byte(i)}, 1000)
		}
		c, url := slowCache(t, pieces, 100_000, stallTimeout*6/10)
		if took, err := timedFetch(t, c, url, bytes.Join(pieces, nil)); err != nil || took < 10*time.Minute || took > 10*time.Minute+time.Second {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

func TestArtifact_StalledDownloadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, pieces := range map[string][][]byte{"nothing": nil, "one piece": {[]byte("one piece")}} {
			c, url := slowCache(t, pieces, 100_000, 0)
			took, err := timedFetch(t, c, url, make([]byte, 100_000))
			if took < stallTimeout || took > 3*stallTimeout {
				t.Errorf("%s: failed after %s", name, took)
			}
			if !errors.Is(err, errStalled) || reconcile.IsWorkerFault(err) ||
				!strings.HasSuffix(err.Error(), "download from http://files/job: unavailable: no data received for 10s") {
				t.Errorf("%s: err = %v", name, err)
			}
		}
	})
}

func TestArtifact_TimesOutAfterOneHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pieces := make([][]byte, 1000)
		for i := range pieces {
			pieces[i] = []byte("x")
		}
		c, url := slowCache(t, pieces, 1000, stallTimeout*9/10)
		took, err := timedFetch(t, c, url, bytes.Join(pieces, nil))
		if took < ArtifactTimeout || took > ArtifactTimeout+time.Second {
			t.Errorf("failed after %s, want %s", took, ArtifactTimeout)
		}
		if !errors.Is(err, model.ErrUnavailable) || reconcile.IsWorkerFault(err) || !strings.HasSuffix(err.Error(), "download did not finish within 1h0m0s") {
			t.Errorf("err = %v", err)
		}
	})
}

func TestArtifact_OwnerDialsRedirectsAndProxies(t *testing.T) {
	server := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Host == "direct" {
			http.Redirect(w, r, "http://proxied/", http.StatusFound)
		}
	})
	var dialed []string
	owner := Owner{
		Env: map[string]string{"http_proxy": "proxy:3128", "NO_PROXY": "direct"},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			dialed = append(dialed, addr)
			return anyone.Dial(ctx, strings.TrimPrefix(server, "http://"))
		},
	}
	_, _, err := testCache(t, 1<<20).Artifact(t.Context(), artifactAt("http://direct/", nil), owner, func() {})
	if want := []string{"direct:80", "proxy:3128"}; err != nil || !slices.Equal(dialed, want) {
		t.Errorf("dialed %q (%v), want %q", dialed, err, want)
	}
}
