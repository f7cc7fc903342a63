package install

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// runningHost returns an installed host and the process ID of its daemons, which fail /readyz unless unready is empty.
func runningHost(t *testing.T, unready string) (*host, int) {
	h := newHost(t)
	h.run(t, succeeds)
	dir := h.Layout.path(bundle.TLSDir(tlsconf.RoleMaster))
	cert := must(tls.LoadX509KeyPair(filepath.Join(dir, ca.NodeCertFile), filepath.Join(dir, ca.NodeKeyFile)))
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if unready != "" {
			http.Error(w, unready, http.StatusServiceUnavailable)
		}
	}))
	server.Listener.Close()
	server.Listener, server.TLS = must(net.Listen("tcp", masterHost+":0")), &tls.Config{Certificates: []tls.Certificate{cert}}
	server.StartTLS()
	t.Cleanup(server.Close)

	pid := h.fakeDaemon(t)
	endpoints := fmt.Sprintf(`{"pid": %d, "http": %q}`, pid, server.Listener.Addr())
	started := time.Now().Add(-time.Minute)
	for _, role := range h.Bundle.Roles(masterHost) {
		write(h.Layout.endpointsFile(role), endpoints)
		for _, path := range []string{h.Layout.endpointsFile(role), h.Layout.configFile(role), h.Layout.path(bundle.SparkSecretFile)} {
			check(os.Chtimes(path, time.Time{}, started))
		}
	}
	if unready == "" {
		write(filepath.Join(h.Layout.dataDir(tlsconf.RoleMaster), endpointfile.Ready), endpoints)
	}
	return h, pid
}

// install checks the plan for a renewed bundle before and after it writes the files.
func (h *host) install(t *testing.T, want string) {
	t.Helper()
	h.renew()
	h.NoStart, h.DryRun = false, true
	h.run(t, want+succeeds)
	h.NoStart, h.DryRun = true, false
	h.run(t, succeeds)
	h.NoStart, h.DryRun = false, true
	h.run(t, want+succeeds)
}

func TestRun_OtherMastersNeedNoRestart(t *testing.T) {
	const second, third = "127.77.0.3", "127.77.0.4"
	const running = "master +is running.*worker +is running"
	h, _ := runningHost(t, "")
	must(h.cluster.Add([]string{second, third}, true))
	h.install(t, running)
	check(h.cluster.Remove(third))
	h.install(t, running)

	h.cluster.DNSName = ""
	h.install(t, "master +has new settings[^\n]*pauses the cluster.*worker +is running")
	must(h.cluster.Add([]string{third}, true)) // it must not hide the earlier change
	h.install(t, "master +has new settings[^\n]*cluster install\n.*worker +is running")
}

func TestRun_AppliesEdits(t *testing.T) {
	for _, added := range [][]string{nil, {"127.77.0.3"}} {
		h, _ := runningHost(t, "")
		h.install(t, "master +is running.*worker +is running")
		for _, role := range h.Bundle.Roles(masterHost) {
			write(h.Layout.configFile(role), read(h.Layout.configFile(role))+"# edited\n")
		}
		if added != nil { // new masters alone need no restart
			must(h.cluster.Add(added, true))
		}
		h.install(t, "master +has new settings.*reload worker")
	}
}

func TestRun_ReloadsWorkerForNewUV(t *testing.T) {
	h, _ := runningHost(t, "")
	write(h.software+"/uv", "#!/bin/sh")
	h.install(t, "reload worker")
	// The worker has started with these settings, but with an earlier uv at the same path.
	check(os.Chtimes(h.Layout.path("worker.hcl"), time.Time{}, time.Now().Add(-time.Hour)))
	h.install(t, "master +is running.*reload worker")
	check(os.Chtimes(h.Layout.endpointsFile(tlsconf.RoleWorker), time.Time{}, time.Now()))
	h.install(t, "worker +is running")
}

func TestRun_SecretCopiedByHandNeedsRestart(t *testing.T) {
	h, _ := runningHost(t, "")
	h.install(t, "master +is running")
	const secret = "another secret of the length that Spark's secrets have"
	write(filepath.Join(h.cluster.Dir(), bundle.SparkSecretFile), secret)
	write(h.Layout.path(bundle.SparkSecretFile), secret)
	h.install(t, "master +has new settings")
}

func TestRun_DaemonsThatHaveNotJoinedNeedTheNewMasters(t *testing.T) {
	h, _ := runningHost(t, "no leader is known")
	must(h.cluster.Add([]string{"127.77.0.3"}, true))
	h.install(t, "master +has new settings.*reload worker")
}

func TestRun_SaysHowToStopRemovedHost(t *testing.T) {
	h, pid := runningHost(t, membership.RemovedText)
	h.NoStart = false
	h.run(t, fmt.Sprintf("\nthis host was removed from cluster prod: to stop its daemons, run kill %d %[1]d$", pid))
}

func TestRun_NothingToDoKeepsTheRecord(t *testing.T) {
	h, _ := runningHost(t, "")
	h.NoStart, h.DryRun = true, false
	h.run(t, succeeds)
	before := read(h.Layout.path(recordFile))
	check(os.Chtimes(h.Layout.endpointsFile(tlsconf.RoleWorker), time.Time{}, time.Now())) // the worker restarts
	h.run(t, succeeds)
	if after := read(h.Layout.path(recordFile)); after != before {
		t.Errorf("got the record\n%s\nwant\n%s", after, before)
	}
}
