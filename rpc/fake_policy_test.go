package rpc

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// fakePolicy is an in-memory auth.Policy.
type fakePolicy struct {
	required bool
	tokens   map[model.TokenHash]model.Token
	drivers  map[string]string // attempt name -> submitter

	mu    sync.Mutex
	lines []model.AuditLine
}

func (p *fakePolicy) TokensRequired() bool { return p.required }

func (p *fakePolicy) Granted(string, model.Access, model.Tenant) bool { return false }

func (p *fakePolicy) ClusterTick() int64 { return 0 }

func (p *fakePolicy) Token(_ context.Context, h model.TokenHash) (model.Token, error) {
	t, ok := p.tokens[h]
	if !ok {
		return t, model.ErrNotFound
	}
	return t, nil
}

func (p *fakePolicy) Driver(_ context.Context, name string) (string, bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	owner, ok := p.drivers[name]
	if !ok {
		return "", false, fmt.Errorf("%w: %s is over", model.ErrUnauthenticated, name)
	}
	return owner, true, nil
}

func (p *fakePolicy) SparkUser(context.Context, model.Secret) (string, error) {
	return "", model.ErrUnauthenticated
}

func (p *fakePolicy) Note(l model.AuditLine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines = append(p.lines, l)
}

func (p *fakePolicy) auditLines() []model.AuditLine {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.lines)
}

// bearerFor derives a token secret from name.
func bearerFor(t testing.TB, name string) model.Secret {
	t.Helper()
	s, err := model.NewBearer(strings.NewReader(name + strings.Repeat(".", 32)))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// newFakePolicy returns a policy with one token per role, named after the role.
func newFakePolicy(t testing.TB, required bool) *fakePolicy {
	t.Helper()
	p := &fakePolicy{required: required, tokens: map[model.TokenHash]model.Token{}}
	for _, role := range model.Roles() {
		h := model.HashBearer(bearerFor(t, string(role)))
		p.tokens[h] = model.Token{ID: h.ID(), Name: string(role), Role: role, Hash: h}
	}
	return p
}

// pki issues certificates of one cluster.
type pki struct {
	t testing.TB
	a *ca.Authority
}

func newPKI(t testing.TB, cluster string) *pki {
	t.Helper()
	a, err := ca.Init(filepath.Join(t.TempDir(), "ca"), cluster, 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return &pki{t: t, a: a}
}

func (p *pki) issue(role tlsconf.Role, name string, hosts ...string) *tlsconf.Source {
	p.t.Helper()
	dir := filepath.Join(p.t.TempDir(), name)
	if hosts == nil {
		hosts = []string{"127.0.0.1"}
	}
	if _, err := p.a.Issue(dir, ca.Request{Role: role, Name: name, SANs: hosts, Lifetime: time.Hour}); err != nil {
		p.t.Fatal(err)
	}
	src, err := tlsconf.Load(tlsconf.Files{CAFile: filepath.Join(dir, "ca.pem"), CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")})
	if err != nil {
		p.t.Fatal(err)
	}
	return src
}

// driver creates the certificate of a driver attempt.
func (p *pki) driver(name, secret string) *tlsconf.Source {
	p.t.Helper()
	cert, key, err := tlsconf.DriverPair("prod", name, secret)
	if err != nil {
		p.t.Fatal(err)
	}
	dir := p.t.TempDir()
	files := tlsconf.Files{CAFile: filepath.Join(dir, "ca.pem"), CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}
	trusted := p.issue(tlsconf.RoleWorker, "w-"+name).Authorities()
	for path, data := range map[string][]byte{files.CAFile: trusted, files.CertFile: cert, files.KeyFile: key} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			p.t.Fatal(err)
		}
	}
	src, err := tlsconf.Load(files)
	if err != nil {
		p.t.Fatal(err)
	}
	return src
}

// attempts uses each attempt's name as its secret.
func attempts(name string) (string, bool) { return name, true }
