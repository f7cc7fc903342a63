package cli

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// net/http unpacked what came with Content-Encoding: gzip before it was hashed.
func TestAnArtifactIsHashedAsItIsServed(t *testing.T) {
	var packed bytes.Buffer
	if err := gzip.NewWriter(&packed).Close(); err != nil {
		t.Fatal(err)
	}
	serve := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(packed.Bytes())
	}
	s := httptest.NewServer(http.HandlerFunc(serve))
	defer s.Close()
	got, err := parseArtifact(t.Context(), s.URL+"/job.gz")
	if want := fmt.Sprintf("%x", sha256.Sum256(packed.Bytes())); err != nil || got.SHA256 != want {
		t.Errorf("got %s, %v, want %s", got.SHA256, err, want)
	}
}
