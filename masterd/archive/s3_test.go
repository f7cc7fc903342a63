package archive

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/testtier"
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
