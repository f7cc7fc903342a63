//go:build e2e

package system

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
)

// unprivileged is a cluster whose worker runs processes under other accounts.
type unprivileged struct {
	*e2e.Cluster
	open       string // a directory that the user can traverse
	work, data string // the worker's directories
}

func newUnprivileged(t *testing.T, flags ...string) unprivileged {
	t.Helper()
	if _, err := user.Lookup("nobody"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, and the user nobody")
	}
	open := t.TempDir()
	binary := filepath.Join(open, "hearth")
	e2e.CopyBinary(t, binary)
	c := unprivileged{Cluster: e2e.NewClusterOf(t, binary, e2e.Size{Masters: 1, Workers: 1}), open: open, work: filepath.Join(open, "new", "work")}
	c.data = c.DataDir(c.Workers[0])
	// Open the data directory's parents too, so that only its own mode protects it.
	for _, path := range []string{filepath.Dir(open), open, binary, filepath.Dir(c.Dir), c.Dir} {
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c.Workers[0].Proc.Signal(t, syscall.SIGTERM)
	c.Workers[0].Proc.AwaitEnd(t, e2e.SettleWithin)
	c.WorkerArgs = append(flags, "--work-dir", c.work)
	if n := c.LogLines(t, c.Restart(t, c.Workers[0]), "will run as root"); n != 1 {
		t.Errorf("%d warnings, want only that of the first start", n)
	}
	return c
}

func TestWorker_RunsWorkAsOwner(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := newUnprivileged(t, "--shared-account=false")
	ann, bob := c.CreateToken(t, model.RoleSubmitter, "test-ann"), c.CreateToken(t, model.RoleSubmitter, "test-bob")
	submit := func(token, script string, flags ...string) e2e.Result {
		return c.As(t, token, slices.Concat([]string{"submit", "--private-dir", "--memory", "64m"}, flags, []string{"--", "sh", "-exc", script})...)
	}
	service := submit(ann, "sleep 600", "--service", "--detach", "--executors", "1").WantCode(t, 0).App(t)
	pid := c.AwaitRunning(t, service, 1).Executors[0].PID
	file := strings.TrimSpace(submit(ann, `test $(id -un) = test-ann; echo data >~/file; echo ~test-ann/file`, "--follow").WantCode(t, 0).Stdout)
	c.Control(t, c.Workers[0], "restart").WantCode(t, 0)
	submit(ann, fmt.Sprintf("kill -0 %d; cat ~/file", pid), "--follow").WantCode(t, 0)
	submit(bob, fmt.Sprintf("if kill -0 %d || cat /proc/%[1]d/environ || cat %s || cd ../../%s; then exit 1; fi", pid, file, service), "--follow").
		WantCode(t, 0)

	fetch := []string{
		"submit", "--deploy-mode", "cluster", "--wait", "--memory", "64m",
		"--artifact", fmt.Sprintf("file://%s#sha256=%x", file, sha256.Sum256([]byte("data\n"))),
		"--", "sh", "-ec", "cat file; " + c.Binary + " submit --wait --private-dir --memory 64m -- cat " + file,
	}
	c.As(t, ann, fetch...).WantCode(t, 0)
	c.As(t, bob, fetch...).WantStderr(t, "download from", "permission denied")

	// None of these may go through its retry policy.
	system := c.CreateToken(t, model.RoleSubmitter, "daemon")
	for _, r := range []e2e.Result{
		submit(system, "true", "--wait", "--completions", "10000"),
		submit(system, "true", "--wait", "--service", "--executors", "2"),
		c.As(t, system, "submit", "--deploy-mode", "cluster", "--wait", "--supervise", "--memory", "64m", "--", "true"),
		c.As(t, system, "run", "--private-dir", "true", ":::", "1"),
	} {
		if r.WantStderr(t, `"daemon"`, "system account"); r.Code == 0 {
			t.Errorf("%v succeeded", r.Args)
		}
	}
}

func TestWorker_Sandbox(t *testing.T) {
	t.Setenv("TMPDIR", "/tmp") // for the binary and the work directory
	c := newUnprivileged(t, "--run-as", "nobody", "--shared-account", e2e.Key("worker.sandbox", "true"))
	c.Run(t, "run", "--private-dir", "--require", model.CapabilitySandbox+"=true",
		`touch /tmp/{} /var/tmp/{} /dev/shm/{} $HEARTH_LOCAL_DIRS/{} && test ! -e $TMPDIR/{} && test ! -e /proc/1`, ":::", "own").WantCode(t, 0)

	gang := c.Run(t, "submit", "--executors", "2", "--min-executors", "2", "--private-dir", "--memory", "64m", "--", "timeout", "30", "sh", "-ec",
		`cd /dev/shm; test ! -e own -a -e /tmp/own -a -e /var/tmp/own; mkdir $HEARTH_GANG_RANK; until [ -e 0 -a -e 1 ]; do sleep 0.05; done`).WantCode(t, 0).App(t)
	c.Run(t, "wait", string(gang)).WantCode(t, 0)
	e2e.Eventually(t, e2e.SettleWithin, "the temporary directories are removed", func() string {
		shm, _ := filepath.Glob("/dev/shm/" + string(gang) + "-*")
		tmp, _ := filepath.Glob(c.work + "/.tmp/*")
		return strings.Join(append(shm, tmp...), " ")
	})
}

func TestWorker_DownloadsAsOwner(t *testing.T) {
	c := newUnprivileged(t, "--run-as", "nobody", "--shared-account")
	// Like a firewall rule by UID, the server looks at the owner of the client's socket.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sockets, _ := os.ReadFile("/proc/net/tcp")
		port := netip.MustParseAddrPort(r.RemoteAddr).Port()
		if !regexp.MustCompile(fmt.Sprintf(`: 0100007F:%04X( +\S+){5} +65534 `, port)).Match(sockets) {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	artifact := fmt.Sprintf("%s/empty#sha256=%x", server.URL, sha256.Sum256(nil))
	c.Run(t, "submit", "--deploy-mode", "cluster", "--wait", "--memory", "64m", "--artifact", artifact, "--", "true").WantCode(t, 0)
}

func TestWorker_RunAs(t *testing.T) {
	testtier.Long(t)
	c := newUnprivileged(t, "--run-as", "nobody", "--shared-account")
	t.Run("commands and tasks", c.commands)
	t.Run("programs and drivers", c.programs)
	t.Run("worker files are inaccessible", c.closed)
	t.Run("Unix sockets reject the user", c.sockets)
	t.Run("keys of the user are rejected", c.keys)
	t.Run("symlinks are not followed", c.links)
	t.Run("a planned restart", c.restarted)
}

// script runs a shell script as an application, which must succeed, and returns its id.
func (c unprivileged) script(t *testing.T, text string, flags ...string) string {
	t.Helper()
	args := append([]string{"submit", "--wait", "--private-dir", "--memory", "64m", "--env", "DATA=" + c.data}, flags...)
	return string(c.Run(t, append(args, "--", "sh", "-exc", text)...).WantCode(t, 0).App(t))
}

func (c unprivileged) commands(t *testing.T) {
	app := c.script(t, `test "$HOME" = ~nobody; echo >>passwd; touch new "$HEARTH_LOCAL_DIRS/new"; test -r stdout
echo $(id -un) $USER $LOGNAME >/dev/stdout; test "$(id -G)" = "$(id -G nobody)"`, "--file", "/etc/passwd")
	if got := c.Run(t, "logs", "--stdout", app).WantCode(t, 0).Stdout; !strings.Contains(got, "nobody nobody nobody\n") {
		t.Errorf("a command wrote %q", got)
	}
	c.Run(t, "submit", "--wait", "--chdir", c.data, "--", "true").WantCode(t, 1).
		WantStderr(t, c.data+": permission denied for user nobody", "--private-dir")
	c.Run(t, "run", "--chdir", c.data, "true", ":::", "1").WantCode(t, 254).WantStderr(t, c.data+": permission denied")
	if got := c.Run(t, "run", "--chdir", c.open, "--", "id", "{}", ":::", "-un").WantCode(t, 0).Stdout; got != "nobody\n" {
		t.Errorf("a task wrote %q", got)
	}
}

func (c unprivileged) programs(t *testing.T) {
	program := filepath.Join(c.open, "artifact")
	if err := errors.Join(os.WriteFile(program, []byte(e2e.ReadText(t, e2e.Binary)), 0o600), os.Chmod(program, 0o755)); err != nil {
		t.Fatal(err)
	}
	c.Run(t, "submit", "--deploy-mode", "cluster", "--wait", "--memory", "256m", "--artifact", "file://"+program+"#name=bin/hearth", "--",
		"sh", "-exc", `test $(id -un) = nobody; bin/hearth run --private-dir true ::: 1 2; rm bin/hearth`).WantCode(t, 0)
	cached, err := filepath.Glob(filepath.Join(c.work, "artifacts", "*"))
	if err != nil || len(cached) != 1 {
		t.Fatalf("in the cache: %q, %v", cached, err)
	}
	c.script(t, `test ! -r "$P"; test ! -w "$P"; if chmod 777 "$P" || rm -f "$P"; then exit 1; fi`, "--env", "P="+cached[0])
}

func (c unprivileged) closed(t *testing.T) {
	c.script(t, `test -d "$DATA"; test ! -x "$DATA"; test ! -w ..; test ! -w ../..; test ! -r /proc/$PPID/environ
test -z "$(find "$(dirname "$DATA")" -name '*key*' -readable)"`)
	c.script(t, `test "$(pwd -P)" = /`, "--private-dir=false", "--chdir", "/proc/self/cwd") // not the worker's directory
	private := filepath.Join(c.data, "worker.json")
	data, err := os.ReadFile(private)
	if err != nil {
		t.Fatal(err)
	}
	r := c.Run(t, "submit", "--deploy-mode", "cluster", "--wait", "--memory", "64m",
		"--artifact", fmt.Sprintf("file://%s#sha256=%x", private, sha256.Sum256(data)), "--", "true")
	if v := c.Driver(t, strings.TrimSpace(r.Stdout)); !strings.Contains(v.Reason, "permission denied") {
		t.Errorf("a driver with a private worker file as its artifact is %s (%s)", v.State, v.Reason)
	}
}

func (c unprivileged) links(t *testing.T) {
	app := c.script(t, `ln -s "$DATA" "$HEARTH_LOCAL_DIRS/data"; ln -sf "$DATA/worker.json" stdout; echo planted`)
	if r := c.Run(t, "logs", "--stdout", app); strings.Contains(r.Stdout, "worker_id") {
		t.Errorf("its output is %q", r.Stdout)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the scratch directory is removed", func() string {
		if _, err := os.Lstat(filepath.Join(c.work, app, "scratch")); err == nil {
			return "it is there"
		}
		return ""
	})
	if data, err := os.ReadFile(filepath.Join(c.data, "worker.json")); err != nil || strings.Contains(string(data), "planted") {
		t.Errorf("the worker's file: %q, %v", data, err)
	}
}

func (c unprivileged) restarted(t *testing.T) {
	w := c.Workers[0]
	c.AwaitRunning(t, c.Run(t, "submit", "--service", "--private-dir", "--detach", "--executors", "1",
		"--memory", "64m", "--", "sleep", "600").WantCode(t, 0).App(t), 1)
	if err := os.Chmod(c.Binary, 0o700); err != nil {
		t.Fatal(err)
	}
	c.Control(t, w, "restart").WantStderr(t, "the user cannot run")
	if err := os.Chmod(c.Binary, 0o755); err != nil {
		t.Fatal(err)
	}
	c.Control(t, w, "restart").WantCode(t, 0)
	if s := c.WorkerStatus(t, w, 0); s.Recovered.Adopted != 1 {
		t.Errorf("%d executors were adopted, want 1", s.Recovered.Adopted)
	}
	c.script(t, `test $(id -un) = nobody`)
}

const nobodyUID = 65534

// sockets connects as the user, but with root's access to files, so only the peer check can refuse.
func (c unprivileged) sockets(t *testing.T) {
	paths := append(e2e.Glob(t, c.data, "*.sock"), e2e.Glob(t, c.data, "*/*.sock")...)
	for _, path := range paths {
		done := make(chan error)
		go func() {
			runtime.LockOSThread() // never unlocked, so the credentials end with this goroutine
			// unix.Setresuid would change every thread.
			_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 0, nobodyUID, 0)
			_ = unix.Setfsuid(0)
			conn, err := unixsocket.Dial(t.Context(), path)
			if err == nil {
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}
			done <- err
		}()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range append(e2e.Glob(t, c.data, "*/supervisor.log"), c.data+".log") {
		e2e.Eventually(t, e2e.SettleWithin, path+" has the rejection", func() string {
			if text := e2e.ReadText(t, path); !strings.Contains(text, unixsocket.ErrWrongUser.Error()) {
				return e2e.Clip(text)
			}
			return ""
		})
	}
}

// keys uses files that pass the worker's other checks: they have mode 0600.
func (c unprivileged) keys(t *testing.T) {
	tlsDir := filepath.Join(c.open, "tls")
	tlsKey, gossipKey := filepath.Join(tlsDir, ca.NodeKeyFile), filepath.Join(c.open, "gossip.key")
	key := e2e.Hearth(t, "operator", "gossip", "keys", "generate").WantCode(t, 0).Stdout
	if err := errors.Join(
		os.Rename(testca.New(t).Issue(t, tlsconf.RoleWorker, "w", time.Hour), tlsDir), os.Chmod(tlsDir, 0o755), os.Chown(tlsKey, nobodyUID, 0),
		os.WriteFile(gossipKey, []byte(key), 0o600), os.Chown(gossipKey, nobodyUID, 0),
	); err != nil {
		t.Fatal(err)
	}
	e2e.StartHearth(t, []string{e2e.Key("gossip.key_file", gossipKey)}, "",
		"worker", "--run-as", "nobody", "--data-dir", filepath.Join(c.open, "data2"), "--work-dir", filepath.Join(c.open, "work2"),
		"--tls-dir", tlsDir, "--masters", c.MasterList, "--grpc-port", "0", "--serf-port", "0", "--http-port", "0",
	).Wait(t).WantStderr(t, "the user can read "+gossipKey, "the user can read "+tlsKey)
}
