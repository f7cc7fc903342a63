//go:build linux

package fetch

import (
	"context"
	"errors"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/reconcile"
)

// waitFor requests an artifact in the background. It must run in a synctest bubble.
func waitFor(ctx context.Context, c *Cache, a model.Artifact) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, release, err := c.Artifact(ctx, a, anyone, func() {})
		if err == nil {
			release()
		}
		done <- err
	}()
	synctest.Wait()
	return done
}

func TestTransfer_SharesFailureOfSameURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, reads := artifactAt("http://files/job", []byte("wanted")), 0
		c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) {
			reads++
			time.Sleep(time.Second)
			return []byte("another"), nil
		})
		first, second := waitFor(t.Context(), c, a), waitFor(t.Context(), c, a)
		if x, y := <-first, <-second; !errors.Is(x, model.ErrInvalid) || !errors.Is(y, model.ErrInvalid) || reads != 1 {
			t.Errorf("got %v and %v after %d requests, want ErrInvalid for both after one", x, y, reads)
		}
	})
}

func TestTransfer_FallsBackToOwnURL(t *testing.T) {
	data := []byte("artifact")
	first, second := make(chan struct{}), make(chan struct{})
	url := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		<-second
		if r.URL.RawQuery == "expired" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = w.Write(data)
	})
	c := testCache(t, 1<<20)
	failed := make(chan error)
	go func() {
		_, _, err := c.Artifact(t.Context(), artifactAt(url+"?expired", data), anyone, func() { close(first) })
		failed <- err
	}()
	<-first
	if _, _, err := c.Artifact(t.Context(), artifactAt(url+"?valid", data), anyone, func() { close(second) }); err != nil {
		t.Errorf("the good URL: %v", err)
	}
	if err := <-failed; !errors.Is(err, model.ErrNotFound) {
		t.Errorf("the bad URL: %v", err)
	}
}

// A transfer whose launch was killed must not delay launches with another source.
func TestTransfer_YieldsWhenAbandoned(t *testing.T) {
	type outcome struct {
		Reads int
		Took  time.Duration
	}
	for name, tc := range map[string]struct {
		leaves error // why the first launch stops waiting
		early  bool  // it stops before the second arrives
		want   outcome
	}{
		"still awaited":     {want: outcome{1, stallTimeout / 2}},
		"killed before":     {leaves: reconcile.ErrKilledDuringFetch, early: true, want: outcome{2, 0}},
		"killed afterwards": {leaves: reconcile.ErrKilledDuringFetch, want: outcome{2, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			data := []byte("one artifact")
			slow, fast := artifactAt("http://slow/job", data), artifactAt("http://fast/job", data)
			reads, began := 0, time.Now()
			c := servedCache(t, 1<<20, func(r *http.Request) ([]byte, error) {
				if reads++; r.Host == "slow" {
					return data, retry.Sleep(r.Context(), stallTimeout/2)
				}
				return data, nil
			})
			ctx, leave := context.WithCancelCause(t.Context())
			defer leave(nil)
			waitFor(ctx, c, slow)
			if tc.early {
				leave(tc.leaves)
				synctest.Wait()
			}
			second := waitFor(t.Context(), c, fast)
			if tc.leaves != nil {
				leave(tc.leaves)
			}
			err := <-second
			synctest.Wait()
			if d := cmp.Diff(tc.want, outcome{reads, time.Since(began)}); err != nil || d != "" {
				t.Errorf("%s: %v (-want +got):\n%s", name, err, d)
			}
		})
	}
}

func TestTransfer_BlockedCopyYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, mounted := []byte("one artifact"), make(chan struct{})
		defer close(mounted)
		c := servedCache(t, 1<<20, func(*http.Request) ([]byte, error) { return data, nil })
		blocked := Owner{Open: func(string) (*os.File, error) {
			<-mounted
			return nil, os.ErrNotExist
		}}
		for _, tc := range []struct {
			url  string
			want error
		}{{"file:///mnt/program", context.DeadlineExceeded}, {"http://host/program", nil}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, _, err := c.Artifact(ctx, artifactAt(tc.url, data), blocked, func() {}); !errors.Is(err, tc.want) {
				t.Errorf("%s: got %v, want %v", tc.url, err, tc.want)
			}
			cancel()
		}
	})
}

func TestTransfer_HoldsOnlyWhatItReceivedWhileAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, url := slowCache(t, [][]byte{[]byte("x")}, 64<<20, 0) // announces the size of the whole cache
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		waitFor(ctx, c, artifactAt(url, nil))
		time.Sleep(time.Second)
		if _, err := fetchArtifact(t, c, artifactAt("file:///etc/passwd", []byte("other"))); !errors.Is(err, model.ErrInvalid) ||
			errors.Is(err, model.ErrTooLarge) {
			t.Errorf("another download: got %v, want it to get as far as the digest check", err)
		}
		kill()
		synctest.Wait()
		if left := c.files(t); len(left) != 0 {
			t.Errorf("the abandoned transfer still has %q", left)
		}
	})
}
