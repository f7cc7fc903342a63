package archive

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestS3Store_ListsByShard(t *testing.T) {
	testtier.Real(t)
	const app = "app-20260101000000-0001"
	names := []string{probeName, app + ".1/c", app + "/a", app + "/b", app + "0/d", "foreign/e"} // in S3's order
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("location") {
			fmt.Fprint(w, "<LocationConstraint/>")
			return
		}
		fmt.Fprint(w, "<ListBucketResult>")
		for _, name := range names {
			if key := "prod/" + name; strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}))
	defer server.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	s, err := newS3Store(server.URL, "logs", "prod/")
	if err != nil {
		t.Fatal(err)
	}

	got := map[string][]string{}
	err = s.scan(t.Context(), func(shard string, names []string) { got[shard] = names })
	want := map[string][]string{app + ".1": names[1:2], app: names[2:4], app + "0": names[4:5]}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("scan: %v (-want +got):\n%s", err, diff)
	}
	listed, err := s.ListObjects(t.Context(), app)
	if diff := cmp.Diff(want[app], listed); err != nil || diff != "" {
		t.Errorf("one shard: %v (-want +got):\n%s", err, diff)
	}
}

func TestS3Store_SaysWhyItHasNoCredentials(t *testing.T) {
	testtier.Real(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/role" {
			w.WriteHeader(http.StatusTeapot)
			return
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/role") // instead of the cloud's metadata address
	dir := t.TempDir()
	t.Setenv("AWS_CONFIG_FILE", dir+"/config")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", dir+"/credentials")
	for content, want := range map[string]string{
		"":                     "/credentials: no such file or directory; machine's role: 418",
		"[default]\nhunter2\n": "credentials file: key-value delimiter not found; ",
		"[default]\naws_access_key_id=a\naws_secret_access_key=hunter2\n": "Access Denied",
	} {
		os.Remove(dir + "/credentials")
		if content != "" {
			if err := os.WriteFile(dir+"/credentials", []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s, err := newS3Store(server.URL, "logs", "")
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(s.PutObjects(t.Context(), []wire.ArchiveObject{{Name: probeName}}))
		explained, hasKey := strings.Contains(got, "found no S3 credentials"), strings.Contains(content, "aws_")
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") || explained == hasKey {
			t.Errorf("file %q: got %s, want %q without the secret", content, got, want)
		}
	}
}
