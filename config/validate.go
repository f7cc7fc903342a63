package config

import (
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
)

// validator collects the problems and warnings of cross-field rules.
type validator struct {
	// sources is nil for a configuration built in code, which disables the rules that require a key
	// to be set explicitly.
	sources  map[string]string
	problems []Problem
	warnings []string
}

// Validate applies LoadClient's checks to a configuration built in code.
func (c ClientConfig) Validate() error {
	v := &validator{}
	problemsOf(v, clientKeys(&c))
	v.client(&c)
	return asError(v.problems)
}

// problemsOf validates values set in code by formatting and reparsing them. It skips mappings,
// which cannot be formatted, and empty values, which are checked separately.
func problemsOf(v *validator, keys []key) {
	for _, k := range keys {
		text := k.value.text()
		if text == "" || k.value.shape == mapping {
			continue
		}
		if err := k.value.set(split(text, k.value)); err != nil {
			v.bad(k.field(), text, err.Error())
		}
	}
}

func (v *validator) bad(field, value, rule string) {
	source, ok := v.sources[field]
	if !ok {
		source = sourceDefault
	}
	v.problems = append(v.problems, Problem{Source: source, Field: field, Value: clip(value), Rule: rule})
}

func (v *validator) warn(format string, args ...any) {
	v.warnings = append(v.warnings, fmt.Sprintf(format, args...))
}

func (v *validator) master(c *MasterConfig) {
	v.required("data_dir", c.DataDir)
	v.network(c.Network.Network, c.TLS)
	v.gossipKey(c.Network.Network, c.TLS, c.GossipKeyFile())
	v.tokens(c)
	v.oidc(c)
	v.secrets(c)
	v.archive(c.Archive)
	v.ports([]port{
		{"network.grpc_port", c.Network.GRPCPort},
		{"network.serf_port", c.Network.SerfPort},
		{"network.http_port", c.Network.HTTPPort},
		{"network.raft_port", c.Network.RaftPort},
	})
	v.tls(c.TLS)
	v.httpCert(c)
	v.publicURL(c.HTTP.PublicURL)
	v.timeouts(c.Scheduler)
	v.expect(c)
	v.masterSpark(c)
}

// expect requires an explicit bootstrap_expect with join. The default of 1 would bootstrap a second
// cluster.
func (v *validator) expect(c *MasterConfig) {
	n := c.Raft.BootstrapExpect
	_, given := v.sources["raft.bootstrap_expect"]
	switch {
	case v.sources != nil && !given && len(c.Gossip.Join) > 0:
		v.bad("raft.bootstrap_expect", "", "required with gossip.join; set it to the initial number of masters")
	case n > 0 && n%2 == 0:
		v.warn("bootstrap_expect is %d: %d masters tolerate no more failures than %d; use an odd number", n, n, n-1)
	case n == 1 && !given:
		v.warn("running as a single master without failover; set bootstrap_expect and join for high availability")
	}
}

func (v *validator) worker(c *WorkerConfig) {
	v.required("data_dir", c.DataDir)
	v.network(c.Network, c.TLS)
	v.gossipKey(c.Network, c.TLS, c.GossipKeyFile())
	ports := []port{
		{"network.grpc_port", c.Network.GRPCPort},
		{"network.serf_port", c.Network.SerfPort},
		{"network.http_port", c.Network.HTTPPort},
	}
	if c.Spark.ShuffleService {
		ports = append(ports, port{"spark.shuffle_port", c.Spark.ShufflePort})
	}
	v.ports(ports)
	v.tls(c.TLS)
	if len(c.Worker.Masters) == 0 && len(c.Gossip.Join) == 0 {
		v.bad("worker.masters", "", "required unless gossip.join is set")
	}
	if c.Worker.WorkDir != "" && filepath.Clean(c.Worker.WorkDir) == filepath.Clean(c.DataDir) {
		v.bad("worker.work_dir", c.Worker.WorkDir, "must differ from data_dir; omit it to use a subdirectory")
	}
	workInDataDir := c.Worker.WorkDir == "" || inside(c.DataDir, c.Worker.WorkDir)
	if c.Worker.RunAs != "" && workInDataDir {
		v.bad("worker.run_as", c.Worker.RunAs,
			"requires a worker.work_dir outside data_dir, which that user cannot access")
	}
}

// inside reports whether path is lexically within dir.
func inside(dir, path string) bool {
	dir, errDir := filepath.Abs(dir)
	path, errPath := filepath.Abs(path)
	return errDir == nil && errPath == nil && strings.HasPrefix(path+"/", dir+"/")
}

func (v *validator) client(c *ClientConfig) {
	v.clientMasters(c.Masters)
	v.clientTLS(c.TLS)
}

func (v *validator) clientMasters(masters []string) {
	if len(masters) == 0 {
		v.bad("client.masters", "", "must list at least one master")
	}
}

func (v *validator) clientTLS(tls TLS) {
	if tls != (TLS{CAFile: tls.CAFile}) {
		v.tls(tls)
	}
}

// tokens warns if only one of TLS and tokens is enabled. network warns if neither is.
func (v *validator) tokens(c *MasterConfig) {
	switch required := c.Access.Tokens == TokensRequired; {
	case c.TLS.Enabled() && !required && !loopback.Host(c.Network.Bind):
		v.warn(`access.tokens is not "required": every client certificate grants operator access; ` +
			"require tokens on all masters for per-user roles")
	case required && !c.TLS.Enabled():
		v.warn("access.tokens is required without TLS: clients need a token, " +
			"which the CLI sends only to a loopback address, and anyone who can reach this address can impersonate " +
			"a worker or master")
	}
}

func (v *validator) secrets(c *MasterConfig) {
	if c.Secrets.KeyFile == "" {
		return
	}
	if rel, err := filepath.Rel(realPath(c.DataDir), realPath(c.Secrets.KeyFile)); err == nil && filepath.IsLocal(rel) {
		v.bad("secrets.key_file", c.Secrets.KeyFile,
			"must be outside the data directory, or a copy of that would reveal the secrets")
	}
	if !c.TLS.Enabled() && !loopback.Host(c.Network.Bind) {
		v.bad("secrets.key_file", c.Secrets.KeyFile,
			"requires TLS when bind is not a loopback address, because anyone could read the secrets")
	}
}

// realPath makes path absolute, and resolves the symbolic links in the part that exists.
func realPath(path string) string {
	path, _ = filepath.Abs(path) // fails only without a working directory
	if resolved, err := filepath.EvalSymlinks(path); err == nil || path == filepath.Dir(path) {
		return resolved
	}
	return filepath.Join(realPath(filepath.Dir(path)), filepath.Base(path))
}

func (v *validator) required(field, value string) {
	if strings.TrimSpace(value) == "" {
		v.bad(field, value, "must not be empty")
	}
}

// network validates bind and advertise. A non-loopback listener without TLS needs an explicit
// opt-in, because an open control port allows remote code execution.
func (v *validator) network(n Network, t TLS) {
	if err := checkHost(n.Bind); err != nil {
		v.bad("network.bind", n.Bind, err.Error())
		return
	}
	if n.Advertise != "" {
		v.advertise(n.Advertise)
	} else if isUnspecified(n.Bind) {
		v.bad("network.advertise", "", fmt.Sprintf("required when bind is the wildcard address %s", n.Bind))
	}
	if loopback.Host(n.Bind) || t.Enabled() {
		return
	}
	if !n.AllowInsecure {
		v.bad("network.bind", n.Bind,
			"must be a loopback address unless TLS is configured; on a trusted network, set allow_insecure = true")
		return
	}
	v.warn("listening on %s without TLS: anyone who reaches this address can run code on the cluster", n.Bind)
}

// gossipKey requires encrypted gossip alongside TLS, because nodes learn which addresses to dial
// through gossip.
func (v *validator) gossipKey(n Network, t TLS, file string) {
	if file == "" && t.Enabled() && !n.AllowInsecure && !loopback.Host(n.Bind) {
		v.bad("gossip.key_file", "", "required when bind is not a loopback address; "+
			"create a key with hearth operator gossip keys generate and use it on all nodes")
	}
}

func (v *validator) advertise(host string) {
	if _, _, err := net.SplitHostPort(host); err == nil {
		v.bad("network.advertise", host, "must be a host without a port")
		return
	}
	if err := checkHost(host); err != nil {
		v.bad("network.advertise", host, err.Error())
		return
	}
	if isUnspecified(host) {
		v.bad("network.advertise", host, "must not be a wildcard address")
	}
}

type port struct {
	field string
	port  int
}

func (v *validator) ports(ports []port) {
	taken := make(map[int]string)
	for _, p := range ports {
		if first, ok := taken[p.port]; ok && p.port != 0 {
			v.bad(p.field, strconv.Itoa(p.port), "must differ from "+first)
			continue
		}
		taken[p.port] = p.field
	}
}

func (v *validator) tls(t TLS) {
	if !t.Enabled() || t.Dir != "" {
		return
	}
	for _, f := range []struct{ field, path string }{
		{"tls.ca_file", t.CAFile}, {"tls.cert_file", t.CertFile}, {"tls.key_file", t.KeyFile},
	} {
		if f.path == "" {
			v.bad(f.field, "", "required for TLS; set tls.dir or all of ca_file, cert_file and key_file")
		}
	}
}

func (v *validator) publicURL(text string) {
	if text == "" {
		return
	}
	if u, ok := parseOrigin(text); !ok || u.Hostname() == "" {
		v.bad("http.public_url", "", "must be http[s]://HOST[:PORT] without a path, such as https://hearth.example.org")
	}
}

func (v *validator) httpCert(c *MasterConfig) {
	switch h := c.HTTP; {
	case (h.CertFile == "") != (h.KeyFile == ""):
		v.bad("http.cert_file", h.CertFile, "set both http.cert_file and http.key_file, or neither")
	case h.CertFile != "" && !c.TLS.Enabled():
		v.bad("http.cert_file", h.CertFile, "requires a cluster with TLS; set tls.dir")
	}
}

func (v *validator) timeouts(s Scheduler) {
	if s.WorkerUnreachableTimeout < s.WorkerFailedTimeout {
		v.bad("scheduler.worker_unreachable_timeout", model.FormatDuration(s.WorkerUnreachableTimeout),
			fmt.Sprintf("must be at least worker_failed_timeout (%s)", model.FormatDuration(s.WorkerFailedTimeout)))
	}
}
