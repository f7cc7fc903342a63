package loginfile

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestFile_IsPrivateAndComplete(t *testing.T) {
	token, _ := model.NewBearer(rand.Reader)
	path := filepath.Join(t.TempDir(), "ann.login")
	want := File{Token: token}
	want.Login = api.Login{User: "ann", Role: model.RoleViewer, Masters: []string{"a:1"}, Connect: "a:2", Web: "https://a", CA: "ca", Revoked: "crl"}
	if err := want.Write(path); err != nil {
		t.Fatal(err)
	}
	if err := (File{}).Write(path); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second write: got %v, want ErrExist", err)
	}
	if info, _ := os.Stat(path); info.Mode() != 0o600 {
		t.Errorf("got mode %s, want 0600", info.Mode())
	}
	got, err := Read(path)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
	data, _ := os.ReadFile(path)
	for text, fix := range map[string]string{
		string(data[:len(data)-3]): "ask an operator", token.Reveal(): "ask an operator", "{}": "ask an operator", `{"hearth_login": 2}`: "upgrade",
	} {
		os.WriteFile(path, []byte(text), 0o600)
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), fix) || strings.Contains(err.Error(), token.Reveal()) {
			t.Errorf("%q: got %v, want %q and no token", text, err, fix)
		}
	}
}
