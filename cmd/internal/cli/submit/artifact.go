package submit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"time"

	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
)

// artifactTimeout limits the silence of the server from which an artifact is downloaded to compute its digest.
const artifactTimeout = 10 * time.Minute

// parseArtifacts parses --artifact values and downloads those that have no digest to compute it.
func parseArtifacts(ctx context.Context, list []string) ([]model.Artifact, error) {
	var out []model.Artifact
	for _, text := range list {
		a, err := parseArtifact(ctx, text)
		if err != nil {
			return nil, fmt.Errorf("--artifact: %w", err)
		}
		out = append(out, a)
	}
	return out, nil
}

func parseArtifact(ctx context.Context, text string) (model.Artifact, error) {
	u, err := url.Parse(text)
	if err != nil {
		return model.Artifact{}, fmt.Errorf("invalid URL: %w", model.RedactURLError(err))
	}
	options, err := url.ParseQuery(u.Fragment)
	if err != nil {
		return model.Artifact{}, fmt.Errorf("invalid URL fragment: %w", err)
	}
	for name := range options {
		if name != "sha256" && name != "name" {
			return model.Artifact{}, fmt.Errorf("%w: unknown URL fragment option %q; want sha256=DIGEST or name=PATH",
				model.ErrInvalid, name)
		}
	}
	u.Fragment = ""
	a := model.Artifact{URL: u.String(), SHA256: options.Get("sha256"), Name: options.Get("name"), Executable: true}
	if a.Name == "" {
		a.Name = path.Base(u.Path)
	}
	if err := a.ValidateURL(); err != nil { // before any request is sent
		return model.Artifact{}, err
	}
	if a.SHA256 == "" {
		ctx, cancel := silence.WithLimit(ctx, artifactTimeout)
		defer cancel()
		a.SHA256, err = digestOf(ctx, u)
		if err != nil {
			return model.Artifact{},
				fmt.Errorf("compute digest of %s (append #sha256=DIGEST if it is not readable from this machine): %w",
					model.RedactURL(a.URL), model.RedactURLError(err))
		}
	}
	return a, nil
}

// digestOf returns the hex SHA-256 of the content at u.
func digestOf(ctx context.Context, u *url.URL) (string, error) {
	if u.Scheme == "file" {
		f, err := os.Open(u.Path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		return digest(f)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return "", err
	}
	// Hash the bytes as served. By default net/http requests gzip and decompresses it.
	req.Header.Set("Accept-Encoding", "identity")
	req.Header.Set("Referer", model.RedactURL(u.String())) // otherwise a redirect leaks the query string
	defer silence.Await(ctx)()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%w: server returned %s", model.ErrNotFound, resp.Status)
	}
	return digest(io.TeeReader(resp.Body, progressWriter(func() { silence.Heard(ctx) })))
}

// progressWriter is called for each write, and discards the data.
type progressWriter func()

func (f progressWriter) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func digest(r io.Reader) (string, error) {
	h := sha256.New()
	n, err := io.Copy(h, io.LimitReader(r, model.MaxArtifactBytes+1))
	if err != nil {
		return "", err
	}
	if n > model.MaxArtifactBytes {
		return "", fmt.Errorf("%w: artifact exceeds %d bytes", model.ErrTooLarge, int64(model.MaxArtifactBytes))
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
