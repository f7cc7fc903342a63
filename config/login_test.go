package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gofrs/flock"
	"github.com/google/go-cmp/cmp"
)

func TestLoadClient_UsesLoginOnlyForItsCluster(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	dir, ca, masters := LoginDir([]string{"HOME=" + home}), filepath.Join(home, "ca.pem"), []string{"a:7070", "b:7070"}
	if err := os.WriteFile(ca, []byte("ca"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := SaveLogin(dir, masters, ca, "secret"); err != nil {
		t.Fatal(err)
	}
	tls, token, local := TLS{CAFile: filepath.Join(dir, "ca.pem")}, filepath.Join(dir, "token"), DefaultClient().Masters
	for variable, want := range map[string]ClientConfig{
		"LANG=C":                          {Masters: masters, TLS: tls, TokenFile: token, Login: true},
		"HEARTH_MASTERS=b":                {Masters: masters[1:], TLS: tls, TokenFile: token, Login: true},
		"HEARTH_TOKEN_FILE=other":         {Masters: masters, TLS: tls, TokenFile: "other", Login: true},
		"HEARTH_MASTERS=a,c":              {Masters: []string{"a:7070", "c:7070"}},
		"HEARTH_MASTERS=127.0.0.1":        {Masters: local},
		"HEARTH_TLS_DIR=other":            {Masters: local, TLS: TLS{Dir: "other"}},
		"HEARTH_CONFIG_TLS_CA_FILE=other": {Masters: local, TLS: TLS{CAFile: "other"}},
		"HEARTH_DRIVER_ID=driver-1":       {Masters: local},
		"XDG_CONFIG_HOME=" + home:         {Masters: local},
	} {
		got, _, err := LoadClient("", []string{"HOME=" + home, variable}, nil)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("with %s: error %v (-want +got):\n%s", variable, err, diff)
		}
	}
}

func TestSaveLogin_KeepsRevocationsOfTheSameCA(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, step := range []struct{ ca, revoked, want string }{{"a", "list", "list"}, {"a", "", "list"}, {"b", "", ""}} {
		from := t.TempDir()
		os.WriteFile(filepath.Join(from, tlsCAName), []byte(step.ca), 0o600)
		if step.revoked != "" {
			os.WriteFile(filepath.Join(from, tlsRevokedName), []byte(step.revoked), 0o600)
		}
		err := SaveLogin(dir, []string{"a:7070"}, filepath.Join(from, tlsCAName), "secret")
		if got, _ := os.ReadFile(filepath.Join(dir, tlsRevokedName)); err != nil || string(got) != step.want {
			t.Errorf("%+v: got %q, error %v", step, got, err)
		}
	}
}

func TestLoadCLI_PrefersDevOnlyWhileItRuns(t *testing.T) {
	t.Parallel()
	env, ca := []string{"HOME=" + t.TempDir()}, filepath.Join(t.TempDir(), "ca.pem")
	dev, stored := FindDevLogin(env), LoginDir(env)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(dir string, warningCount int, more ...string) {
		t.Helper()
		got, warnings, err := LoadCLI("", append(more, env...), nil)
		if err != nil || got.LoginDir() != dir || len(warnings) != warningCount {
			t.Errorf("got %+v, %q, %v; want the login in %s and %d warnings", got, warnings, err, dir, warningCount)
		}
	}
	must(os.WriteFile(ca, []byte("ca"), 0o600))
	must(SaveLogin(stored, []string{"a:7070"}, ca, "real"))
	lock := flock.New(dev.LockFile)
	must(lock.Lock())
	if got, _, err := LoadCLI("", env, nil); err == nil {
		t.Errorf("while hearth dev starts: got %+v, want an error", got)
	}
	must(SaveLogin(dev.Dir, []string{"127.0.0.1:7404"}, ca, "trial"))
	want(dev.Dir, 1)
	want(dev.Dir, 0, "HEARTH_MASTERS=127.0.0.1:7404")
	want(stored, 0, "HEARTH_MASTERS=a")
	if got, _, _ := LoadClient("", env, nil); got.LoginDir() != stored {
		t.Errorf("a Go program: got %+v, want the stored login", got)
	}
	must(lock.Close())
	want(stored, 0)
}
