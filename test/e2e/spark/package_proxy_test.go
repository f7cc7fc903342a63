//go:build e2e && spark

package spark

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// proxiedRepositories are Maven repositories and a proxy with a password, all on loopback. Only the proxy can resolve
// secure.test and plain.test. The JVMs resolve names only from a file, so they cannot reach a real repository.
type proxiedRepositories struct {
	proxyURL, javaOptions, ivySettings, directURL string

	mu      sync.Mutex
	proxied map[string]bool // by host name
}

func newProxiedRepositories(t *testing.T) *proxiedRepositories {
	t.Helper()
	dir := t.TempDir()
	makeCert := exec.Command("sh", "-ec", `openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
		-subj /CN=secure.test -addext subjectAltName=DNS:secure.test -keyout key.pem -out cert.pem
		keytool -importcert -noprompt -file cert.pem -keystore trust -storepass changeit`)
	makeCert.Dir = dir
	if out, err := makeCert.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cert, err := tls.LoadX509KeyPair(dir+"/cert.pem", dir+"/key.pem")
	if err != nil {
		t.Fatal(err)
	}
	// The host NAME.test has the artifacts whose names start with NAME.
	repository := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := strings.Cut(r.Host, ".")
		if !strings.HasPrefix(path.Base(r.URL.Path), name) || path.Ext(r.URL.Path) != ".jar" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, "PK\x05\x06"+strings.Repeat("\x00", 18))
	})
	secure, direct := httptest.NewUnstartedServer(repository), httptest.NewServer(repository)
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	secure.StartTLS()
	p := &proxiedRepositories{proxied: map[string]bool{}}
	proxy := httptest.NewServer(p.proxy(repository, secure.Listener.Addr().String()))
	for _, server := range []*httptest.Server{secure, direct, proxy} {
		t.Cleanup(server.Close)
	}

	p.proxyURL = strings.Replace(proxy.URL, "//", "//ann:p%40ss@", 1)
	p.directURL = strings.Replace(direct.URL, "127.0.0.1", "NAME.test", 1)
	self, _ := os.Hostname()
	hosts := writeScript(t, "hosts", "127.0.0.1 localhost direct.test storage.test "+self+"\n")
	p.javaOptions = fmt.Sprintf("%s -Djdk.net.hosts.file=%s -Djavax.net.ssl.trustStore=%s/trust "+
		"-Djavax.net.ssl.trustStorePassword=changeit", e2e.QuickJIT, hosts, dir)
	p.ivySettings = writeScript(t, "ivy.xml", `<ivysettings><settings defaultResolver="all"/><resolvers><chain name="all">
<ibiblio name="a" m2compatible="true" root="https://secure.test/"/>
<ibiblio name="b" m2compatible="true" root="http://plain.test/"/>
<ibiblio name="c" m2compatible="true" root="`+strings.Replace(p.directURL, "NAME", "direct", 1)+`"/>
</chain></resolvers></ivysettings>`)
	return p
}

// proxy serves plain requests from plain, and connects every tunnel to secureAddr.
func (p *proxiedRepositories) proxy(plain http.Handler, secureAddr string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.proxied[r.URL.Hostname()] = true
		p.mu.Unlock()
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("ann:p@ss")) {
			w.Header().Set("Proxy-Authenticate", `Basic realm="company"`)
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		if r.Method != http.MethodConnect {
			plain.ServeHTTP(w, r)
			return
		}
		server, err := net.Dial("tcp", secureAddr)
		if err != nil {
			return
		}
		defer server.Close()
		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(client, server)
	}
}

func TestSparkClusterMode_PackagesThroughProxy(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		p, conf := newProxiedRepositories(t), quickServers(t)
		conf["spark.driver.defaultJavaOptions"], conf["spark.jars.ivySettings"] = p.javaOptions, p.ivySettings
		conf["spark.jars.ivy"], conf["spark.jars.packages"] = t.TempDir(), "example:secure-connect:1"
		c, url := newConnectCluster(t, s, conf)
		network := fmt.Sprintf("network {\nhttp_proxy = %q\nhttps_proxy = %[1]q\nno_proxy = \"direct.test\"\n}", p.proxyURL)
		c.RestartWith(t, c.Workers[0], "--config", writeScript(t, "worker.hcl", network))
		submit := func(packages string, more ...string) string {
			args := []string{
				"spark", "submit", "--detach", "--packages", packages, "--driver-java-options", p.javaOptions,
				"--conf", "spark.jars.ivySettings=" + p.ivySettings, "--conf", "spark.jars.ivy=" + t.TempDir(),
				"--conf", "spark.ui.enabled=false", "--conf", "spark.sql.catalogImplementation=in-memory",
			}
			return strings.TrimSpace(c.Run(t, append(args, more...)...).WantCode(t, 0).Stdout)
		}

		// no_proxy does not list storage.test.
		storage := strings.Replace(p.directURL, "NAME", "storage", 1)
		job := submit("example:secure:1,example:plain:1,example:direct:1", "--jars", storage+"/storage-before.jar",
			writeScript(t, "app.py", `
import sys
from pyspark import SparkContext
SparkContext._ensure_initialized()
print("status", SparkContext._jvm.java.net.URL("`+storage+`/storage-after.jar").openConnection().getResponseCode(), sys.path)`))
		for _, want := range []string{"status 200", "example_secure-1.jar", "example_plain-1.jar", "example_direct-1.jar"} {
			wantDriverOutput(t, c, job, want)
		}

		job = submit("", writeScript(t, "builder.py", `
from pyspark.sql import SparkSession
builder = SparkSession.builder.master("local[1]").config("spark.jars.packages", "example:secure-builder:1")
print(builder.getOrCreate().sparkContext.getConf().get("spark.jars"))`))
		wantDriverOutput(t, c, job, "example_secure-builder-1.jar")

		job = submit("example:plain-sql:1", writeScript(t, "q.sql", "ADD JAR 'ivy://example:secure-later:1';\nLIST JARS;"))
		wantDriverOutput(t, c, job, "example_plain-sql-1.jar")
		wantDriverOutput(t, c, job, "example_secure-later-1.jar")

		s.StartConnectClient(t, url).Want(t, `"example_secure-connect-1.jar" in spark.conf.get("spark.jars")`, "true")

		p.mu.Lock()
		defer p.mu.Unlock()
		if got, want := fmt.Sprint(p.proxied), "map[plain.test:true secure.test:true]"; got != want {
			t.Errorf("the proxy saw %s, want %s", got, want)
		}
	})
}
