package operator

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/login"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/cmd/internal/simulate"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
)

func TestReaders_GiveTheSameResultHoweverAFileIsSaved(t *testing.T) {
	token, _ := model.NewBearer(rand.Reader)
	key := strings.Repeat("A", 43) + "=\n"
	certs := testca.Files(testca.New(t).Issue(t, tlsconf.RoleMaster, "m1", time.Hour))
	content := func(path string) string {
		data, _ := os.ReadFile(path)
		return string(data)
	}
	loginFile := fmt.Sprintf("{\"hearth_login\": 1,\n\"masters\": [\"a:1\"], \"ca\": \"x\", \"token\": %q}\n", token.Reveal())
	for name, tc := range map[string]struct {
		text string
		read func(path string) (any, error)
	}{
		"login": {loginFile, func(path string) (any, error) { return loginfile.Read(path) }},
		"token": {token.Reveal() + "\n", func(path string) (any, error) {
			got, err := config.ReadToken(path)
			return got.Reveal(), err
		}},
		"token on standard input": {token.Reveal() + "\n", func(path string) (any, error) {
			got, err := login.AskToken(clitest.StdinOf(content(path)))
			return got.Reveal(), err
		}},
		"Spark secret": {"Zürich\n", func(path string) (any, error) {
			got, err := config.ReadSparkSecret(path)
			return got.Reveal(), err
		}},
		"HCL": {"client {\n  masters = [\"a:1\"]\n}\n", func(path string) (any, error) {
			got, _, err := config.LoadClient(path, nil, nil)
			return got.Masters, err
		}},
		"resources": {`[{"id": {"resourceName": "gpu"}, "addresses": ["0"]}]`, func(path string) (any, error) {
			got, _, err := config.LoadWorker("", []string{"HEARTH_CONFIG_WORKER_RESOURCES=" + path}, nil)
			return got.Worker.Resources, err
		}},
		"secrets keys": {key + key, func(path string) (any, error) {
			set, err := secretkeys.Load(path)
			if err != nil {
				return nil, err
			}
			return set.Primary, nil
		}},
		"gossip keys": {"# old\n" + key, func(path string) (any, error) { return gossip.ReadKeyFile(path) }},
		"new gossip key": {key, func(path string) (any, error) {
			got, err := readKeyInput(clitest.StdinOf(""), path)
			return got.Reveal(), err
		}},
		"CA": {content(certs.CAFile), func(path string) (any, error) {
			_, err := tlsconf.Load(tlsconf.Files{CAFile: path, CertFile: certs.CertFile, KeyFile: certs.KeyFile})
			return nil, err
		}},
		"the key of the web UI": {content(certs.KeyFile), func(path string) (any, error) {
			_, err := tlsconf.LoadPublic(certs.CertFile, path, hclog.NewNullLogger())
			return nil, err
		}},
		"the certificate for Spark": {content(certs.CertFile), func(path string) (any, error) {
			_, err := config.ReadSparkTLS(config.TLS{CertFile: path, KeyFile: certs.KeyFile})
			return nil, err
		}},
		"scenario": {`{"steps": [{"op": "add_worker", "id": "w1", "cores": 8, "memory_mib": 8192}]}`, func(path string) (any, error) {
			_, err := runScenario(strings.NewReader(content(path)), path)
			return nil, err
		}},
		"SWF trace": {"; header\n1 0 0 10 1 -1 -1 1 10 -1 1 1 1 1 1 1 -1 -1\n", func(path string) (any, error) {
			return simulate.ReadTrace(strings.NewReader(content(path)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			read := func(form, text string) string {
				path := filepath.Join(t.TempDir(), "file")
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				got, err := tc.read(path)
				if err != nil {
					t.Fatalf("%s: %v", form, err)
				}
				return fmt.Sprint(got)
			}
			want := read("clean", tc.text)
			for form, text := range clitest.SavedForms(tc.text) {
				if got := read(form, text); got != want {
					t.Errorf("%s: got %q, want %q", form, got, want)
				}
			}
		})
	}
}
