//go:build linux

package host

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

// script writes an executable shell script.
func script(t *testing.T, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "find")
	// A child forked by a parallel test would inherit the open file, and executing it would fail
	// with ETXTBSY (golang/go#22315).
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDiscover_MergesResources(t *testing.T) {
	t.Parallel()
	path := script(t, `echo "{\"name\": \"gpu\", \"addresses\": [\"0\", \"$ADDR\"]}"; [ -z "$HEARTH_MASTERS" ]`)
	got, err := Discover(t.Context(), model.Resources{"fpga": {"a"}}, map[string]string{"gpu": path}, []string{"ADDR=7", "HEARTH_MASTERS=x"})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(model.Resources{"fpga": {"a"}, "gpu": {"0", "7"}}, got); diff != "" {
		t.Errorf("resources (-want +got):\n%s", diff)
	}
	if got, err := Discover(t.Context(), nil, nil, nil); got != nil || err != nil {
		t.Errorf("without scripts: %v, %v", got, err)
	}
}

func TestDiscover_ScriptErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ body, want string }{
		"exit code":         {"echo no driver >&2; exit 3", `failed: exit status 3; stderr: "no driver"`},
		"no JSON":           {"echo 0,1", `must print one JSON object such as {"name": "gpu"`},
		"more than one":     {`echo '{"name":"gpu","addresses":["0"]} {}'`, "unexpected output after"},
		"another name":      {`echo '{"name":"fpga","addresses":["0"]}'`, `expected resource "gpu", got "fpga"`},
		"an unknown field":  {`echo '{"name":"gpu","adresses":["0"]}'`, "adresses"},
		"an address twice":  {`echo '{"name":"gpu","addresses":["0","0"]}'`, "duplicate"},
		"no address":        {`echo '{"name":"gpu","addresses":[]}'`, "0 addresses, want 1 to"},
		"too much":          {"head -c 2000000 /dev/zero", "at most 1048576 bytes"},
		"not there":         {"", "no such file"},
		"not an executable": {"", "permission denied"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := script(t, c.body)
			switch name {
			case "not there":
				path += "-not"
			case "not an executable":
				if err := os.Chmod(path, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, err := Discover(t.Context(), nil, map[string]string{"gpu": path}, []string{"PATH=/usr/bin:/bin"})
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "resource gpu") {
				t.Errorf("error %v, want one that names gpu, %s and %q", err, path, c.want)
			}
		})
	}
	if _, err := Discover(t.Context(), model.Resources{"gpu": {"0"}}, map[string]string{"gpu": "/x"}, nil); err == nil ||
		!strings.Contains(err.Error(), "already") {
		t.Errorf("resource both configured and discovered: %v", err)
	}
}

func TestDiscover_TimeoutKillsProcessGroup(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	pidFile := filepath.Join(t.TempDir(), "pid")
	path := script(t, "sleep 600 & echo $! > "+pidFile+"; wait")
	env := []string{"PATH=/usr/bin:/bin"}
	_, err := discoverWithin(t.Context(), 50*time.Millisecond, nil, map[string]string{"gpu": script(t, "exec sleep 600")}, env)
	if err == nil || !strings.Contains(err.Error(), "timed out after 50ms") {
		t.Fatalf("got %v, want a timeout", err)
	}

	// A timeout may expire before the script has a child. Cancellation kills it the same way.
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { _, _ = discoverWithin(ctx, time.Hour, nil, map[string]string{"gpu": path}, env) })
	var pid []byte
	eventually(t, "the script has started its child", func() bool {
		pid, _ = os.ReadFile(pidFile)
		return len(pid) > 0
	})
	cancel()
	wg.Wait()
	cmdline := "/proc/" + strings.TrimSpace(string(pid)) + "/cmdline"
	eventually(t, "process "+strings.TrimSpace(string(pid))+" of the script is gone", func() bool {
		got, err := os.ReadFile(cmdline)
		return err != nil || !strings.HasPrefix(string(got), "sleep")
	})
}

func FuzzParseDiscovery(f *testing.F) {
	for _, seed := range []string{
		`{"name": "gpu", "addresses": ["0", "1"]}`, `{"name":"gpu","addresses":[]}`, `{"name":"gpu"} {}`, `{"name":"gpu","addresses":["0","0"]}`, `[`, ``,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		addrs, err := parseDiscovery("gpu", text)
		if err != nil {
			return
		}
		seen := make(map[string]bool)
		for _, a := range addrs {
			if a == "" || seen[a] {
				t.Errorf("%q passes with addresses %q", text, addrs)
			}
			seen[a] = true
		}
	})
}

const waitTimeout = 20 * time.Second

// eventually fails the test unless ok returns true within waitTimeout.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatalf("timed out after %s waiting until %s", waitTimeout, what)
		}
	}
}
