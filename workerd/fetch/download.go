//go:build linux

package fetch

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// client returns an HTTP client that reaches what the owner's jobs can, also after a redirect. It never
// reuses a connection.
func (o Owner) client() *http.Client {
	env := func(name string) string { return cmp.Or(o.Env[name], o.Env[strings.ToLower(name)]) }
	config := httpproxy.Config{HTTPProxy: env("HTTP_PROXY"), HTTPSProxy: env("HTTPS_PROXY"), NoProxy: env("NO_PROXY")}
	proxy := config.ProxyFunc()
	return &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return o.Dial(ctx, addr) },
		Proxy:             func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
		DisableKeepAlives: true,
	}}
}

// growStep is the most space that is allocated ahead of the data received.
const growStep = 16 << 20

// ErrArtifactTimeout fails a download that exceeds ArtifactTimeout. It deliberately does not wrap
// context.DeadlineExceeded, which counts as a worker failure and would be relaunched forever.
var ErrArtifactTimeout = fmt.Errorf("%w: download did not finish within %s", model.ErrUnavailable, ArtifactTimeout)

// download fetches one artifact into a file.
type download struct {
	cache    *Cache
	artifact request
	part     *os.File
	transfer *transfer
	hash     hash.Hash
}

// retryableError marks a transient failure.
type retryableError struct{ error }

func (e retryableError) Unwrap() error { return e.error }

// errStalled aborts a request that has stopped delivering data.
var errStalled = fmt.Errorf("%w: no data received for %s", model.ErrUnavailable, stallTimeout)

// run downloads the artifact and verifies its digest. It resumes interrupted transfers if the
// server supports ranges, and gives up after stallTimeout without progress.
func (d *download) run(ctx context.Context) error {
	if d.artifact.Uploaded() {
		return d.fromMasters(ctx)
	}
	u, err := url.Parse(d.artifact.URL)
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, model.RedactURLError(err))
	}
	if u.Scheme == "file" {
		// A read from a hung mount cannot be canceled. Once it returns, it finds d.part closed.
		copied := make(chan error, 1)
		go func() { copied <- d.copy(u.Path) }()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-copied:
			if err != nil {
				return err
			}
			return d.checkDigest()
		}
	}
	backoff := retry.New(backoffFirst, backoffMax)
	// An attempt also stalls while this host is starved of CPU, so only idle decides when to give up.
	idle, stop := hang.WithTimeout(ctx, stallTimeout, nil)
	defer func() { stop() }()
	for {
		before := d.transfer.progress()
		err := d.attempt(ctx)
		if err == nil {
			return d.checkDigest()
		}
		if d.transfer.progress() > before {
			backoff.Reset()
			stop()
			idle, stop = hang.WithTimeout(ctx, stallTimeout, nil)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, again := errors.AsType[retryableError](err); !again || idle.Err() != nil {
			return err
		}
		d.cache.log.Debug("artifact download interrupted; retrying",
			"url", model.RedactURL(d.artifact.URL), "bytes", d.transfer.progress(), "err", err)
		_ = backoff.Wait(ctx) // the next attempt reports cancellation
	}
}

// attempt makes one HTTP request for the bytes that are still missing, and appends them to the partial file. It
// returns a retryableError if another attempt may succeed.
func (d *download) attempt(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer stalled.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.artifact.URL, nil)
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, model.RedactURLError(err))
	}
	// The digest covers the bytes as served, so disable net/http's transparent decompression.
	req.Header.Set("Accept-Encoding", "identity")
	req.Header.Set("Referer", model.RedactURL(d.artifact.URL)) // the default would leak the query on a redirect
	at := d.transfer.progress()
	if at > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", at))
	}
	resp, err := d.cache.client(d.artifact.owner).Do(req)
	if err != nil {
		return requestError(ctx, err)
	}
	defer resp.Body.Close()
	status := resp.StatusCode
	rangeContinues := at > 0 && strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", at))
	switch {
	case status == http.StatusPartialContent && rangeContinues:
	case status == http.StatusOK: // the whole file, even if a range was requested
		if err := d.restart(); err != nil {
			return err
		}
		at = 0
	case status >= 500 || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout:
		return retryableError{fmt.Errorf("%w: server returned %s", model.ErrUnavailable, resp.Status)}
	default:
		return fmt.Errorf("%w: server returned %s", model.ErrNotFound, resp.Status)
	}
	if resp.ContentLength >= 0 {
		if err := d.cache.expect(d.transfer, at+resp.ContentLength); err != nil {
			return err
		}
	}
	err = d.readFrom(resp.Body, func() { stalled.Reset(stallTimeout) })
	if _, readFailed := errors.AsType[retryableError](err); readFailed {
		return requestError(ctx, err)
	}
	return err
}

// requestError returns the error for a failed request, preferring the cause of a local cancellation.
func requestError(ctx context.Context, err error) error {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errStalled):
		return retryableError{errStalled}
	case cause != nil:
		return cause
	}
	return retryableError{model.RedactURLError(err)}
}

// readFrom copies from to the partial file and calls onData after each successful read.
func (d *download) readFrom(from io.Reader, onData func()) error {
	buf := make([]byte, 256<<10)
	for {
		n, rerr := from.Read(buf)
		if n > 0 {
			onData()
			if err := d.write(buf[:n]); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(rerr, io.EOF):
			return nil
		case rerr != nil:
			return retryableError{rerr}
		}
	}
}

// write appends data to the partial file and to its hash.
func (d *download) write(data []byte) error {
	total := d.transfer.progress() + int64(len(data))
	if err := d.allocate(total); err != nil {
		return err
	}
	if _, err := d.part.Write(data); err != nil {
		return diskError(err)
	}
	if total%syncBytes < int64(len(data)) { // this write has crossed a multiple of syncBytes
		if err := d.part.Sync(); err != nil {
			return diskError(err)
		}
	}
	_, _ = d.hash.Write(data) // never fails
	d.transfer.mu.Lock()
	d.transfer.received = total
	d.transfer.mu.Unlock()
	return nil
}

// allocate makes sure that the cache has room for the first total bytes of the file. Each allocation lists the
// cache's directory, so it takes up to twice as much as is needed, but not more than the announced size.
func (d *download) allocate(total int64) error {
	if total <= d.transfer.allocated {
		return nil
	}
	ahead := total + min(total, growStep)
	if size := d.transfer.size(); size >= total {
		ahead = min(ahead, size)
	}
	if d.cache.allocate(d.transfer, ahead) == nil {
		return nil
	}
	return d.cache.allocate(d.transfer, total) // the file may fit although a full step does not
}

// restart discards the partial file because the server is sending from the beginning.
func (d *download) restart() error {
	_, serr := d.part.Seek(0, io.SeekStart)
	if err := errors.Join(serr, d.part.Truncate(0)); err != nil {
		return diskError(err)
	}
	d.hash.Reset()
	d.transfer.mu.Lock()
	d.transfer.received = 0
	d.transfer.mu.Unlock()
	return nil
}

// copy copies the file of a file: URL into the cache, with the owner's permissions. It makes no hard link, which
// would let the owner change the file after its verification.
func (d *download) copy(path string) error {
	in, err := d.artifact.owner.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	st, err := in.Stat()
	switch {
	case err != nil:
		return err
	case !st.Mode().IsRegular():
		return fmt.Errorf("%w: not a regular file", model.ErrInvalid)
	}
	if err := d.cache.expect(d.transfer, st.Size()); err != nil {
		return err
	}
	return d.readFrom(in, func() {})
}

func (d *download) checkDigest() error {
	if got := hex.EncodeToString(d.hash.Sum(nil)); got != d.artifact.SHA256 {
		return fmt.Errorf("%w: digest mismatch: got %s, want %s", model.ErrInvalid, got, d.artifact.SHA256)
	}
	return nil
}
