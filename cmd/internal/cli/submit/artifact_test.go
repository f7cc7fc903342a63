package submit

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

// net/http must not decompress a gzip-encoded response before it is hashed.
func TestArtifact_HashesRawBytes(t *testing.T) {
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

func TestArtifact_ErrorsRedactURL(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	for _, base := range []string{
		s.URL + "/job", "http://h/%zz", "ftp://h/job", "http:///job",
		"file://h/job", "http://ann:sesame@h/job", "http://ann:sesame@/job", "http://ann:sesame@h/%zz",
	} {
		url := base + "?sig=sesame"
		_, parsed := parseArtifact(t.Context(), url)
		spec := model.JobSpec{Kind: model.KindDriver, ProcessSpec: model.ProcessSpec{Artifacts: []model.Artifact{{URL: url}}}}
		for _, err := range []error{parsed, spec.Validate()} {
			if err == nil || strings.Contains(err.Error(), "sesame") {
				t.Errorf("%s: got %v", base, err)
			}
		}
	}
}
