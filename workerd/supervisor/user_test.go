//go:build linux

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

var (
	ann = User{UID: 70001, GID: 70001, Groups: []uint32{70003}}
	bob = User{UID: 70002, GID: 70002}
)

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

// startAs starts a script as u. The script "role NAME" runs the test binary in that role.
func (r *rig) startAs(u User, key, script string) Started {
	r.t.Helper()
	req := r.request(key, script)
	req.Dir, req.RunAs = "/", &u
	if role, ok := strings.CutPrefix(script, "role "); ok {
		req.Argv, req.Env = []string{"/proc/self/exe"}, append(req.Env, envRole+"="+role)
	}
	started, err := r.c.Start(r.ctx(), req)
	if err != nil {
		r.t.Fatalf("start %s: %v", key, err)
	}
	return started
}

// outputAs runs a script that must succeed, and returns its trimmed stdout.
func (r *rig) outputAs(u User, key, script string) string {
	r.t.Helper()
	r.startAs(u, key, script)
	if exit := r.exit(key); exit.Code != 0 {
		r.t.Fatalf("%s: %+v: %s", script, exit, r.content(r.file(key, "stderr")))
	}
	return strings.TrimSpace(r.content(r.file(key, "stdout")))
}

// runWorkload does what a shell script cannot.
func runWorkload(role string) (err error) {
	var id int
	switch role {
	case roleSibling:
		id, err = syscall.ForkExec("/bin/sleep", []string{"sleep", "300"}, &syscall.ProcAttr{
			Env: os.Environ(), Sys: &syscall.SysProcAttr{Cloneflags: unix.CLONE_PARENT, Setsid: true},
		})
		for err == nil && len(proc.Environ(id)) == 0 { // the exec is not complete
			runtime.Gosched()
		}
	case roleKeyring:
		id, err = unix.KeyctlGetKeyringID(unix.KEY_SPEC_SESSION_KEYRING, false)
	}
	fmt.Fprintln(os.Stdout, id)
	return err
}

func TestRunAs_ReusesShimAndInheritsNothing(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	leaked, err := unix.FcntlInt(os.Stdin.Fd(), unix.F_DUPFD, 100)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(leaked)
	r := newRig(t)
	const runs = 10
	shims, ignored := map[string]bool{}, map[string]bool{}
	for i := range runs {
		u, want := ann, "70001 70003\n0\n1\n2"
		if i%2 == 1 {
			u, want = bob, "70002\n0\n1\n2"
		}
		got := strings.SplitN(r.outputAs(u, fmt.Sprint("a/", i),
			`echo $PPID; grep SigIgn /proc/$$/status; id -G; ls /proc/$$/fd; ! kill -CONT $PPID`), "\n", 3)
		shims[got[0]], ignored[got[1]] = true, true
		diff(t, "groups and descriptors", got[2], want)
	}
	if len(shims) > runs/2 || len(ignored) != 1 { // a sweep retires idle shims
		t.Errorf("got shims %v and %v, want few shims and one set of ignored signals", shims, ignored)
	}
	r.start("own/0", "echo $PPID")
	r.exit("own/0")
	if shims[strings.TrimSpace(r.content(r.file("own/0", "stdout")))] {
		t.Error("a process that can kill its shim got a shared one")
	}
}

func TestRunAs_ExitAndUsage(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	r := newRig(t)
	r.startAs(ann, "a/0", `big=$(head -c 24000000 /dev/zero | tr "\0" x); u=0 s=0
		while [ $((u + s)) -lt 10 ]; do read -r _ _ _ _ _ _ _ _ _ _ _ _ _ u s _ < /proc/$$/stat; done; exit 137`)
	first := r.exit("a/0")
	if first.Code != 137 || first.CPUMs < 100 || first.MaxRSSMiB < 22 {
		t.Errorf("got %+v, want code 137, at least 100 ms and 22 MiB", first)
	}
	r.startAs(bob, "b/0", "sleep 300 & exec sleep 300")
	r.kill("b/0", 0)
	if got := r.exit("b/0"); got.Signal != 9 || got.CPUMs >= first.CPUMs {
		t.Errorf("got %+v, want signal 9 and none of the previous process's %d ms", got, first.CPUMs)
	}
	diff(t, "leftovers", workerProcs(t, r.worker), []Proc{})
}

func TestRunAs_SiblingIsKilled(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	r := newRig(t)
	r.outputAs(bob, "b/0", "role "+roleSibling)
	diff(t, "leftovers", workerProcs(t, r.worker), []Proc{})
}

func TestRunAs_DiesWithShimOrSupervisor(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	r := newRig(t)
	r.outputAs(ann, "a/0", "true")
	main, err := proc.ReadStat(r.startAs(ann, "a/1", "exec sleep 300").PID)
	if err != nil {
		t.Fatal(err)
	}
	_ = unix.Kill(main.PPID, unix.SIGKILL)
	diff(t, "signal", r.exit("a/1").Signal, 9)
	r.outputAs(ann, "a/2", "true")
	p := r.startAs(bob, "b/0", "exec sleep 300")
	signalIt(t, r.c.Info().Proc, unix.SIGKILL)
	r.gone(p.Proc)
}

func TestRunAs_OwnKeyring(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	if _, err := unix.KeyctlGetKeyringID(unix.KEY_SPEC_SESSION_KEYRING, false); err != nil {
		t.Skipf("no kernel keyrings: %v", err)
	}
	r := newRig(t)
	if first := r.outputAs(ann, "a/0", "role "+roleKeyring); first == r.outputAs(ann, "a/1", "role "+roleKeyring) {
		t.Errorf("both processes have the kernel keyring %s", first)
	}
}

func TestRunAs_ManyGroups(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	u := bob
	for i := range uint32(2000) {
		u.Groups = append(u.Groups, 100_000+i)
	}
	diff(t, "groups", newRig(t).outputAs(u, "b/0", "id -G | wc -w"), "2001")
}

func TestRunAs_ForgedMarkersAreIgnored(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	r := newRig(t)
	pid := r.startAs(bob, "b/0", "while :; do sleep 300; done").PID
	poll(t, "the exec is complete", func() bool { return len(proc.Environ(pid)) > 0 })
	e := newEntry("b/0", identity{worker: r.worker, app: "b", executor: "0"})
	for _, e.user = range []*User{&ann, &bob} {
		diff(t, fmt.Sprint("attributed to an entry of ", e.user.UID), byEnviron(pid, []*entry{e}) == e, e.user == &bob)
	}
}

func writeEtc(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	runScript(t, dir, "chmod 755 .; mkdir -p "+shim.HostEtc+"; echo ann:x:70001:70001::/:/bin/sh >passwd")
	return dir
}

func runScript(t *testing.T, dir, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-exc", "umask 022; cd "+dir+"\n"+script).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

func unshareMounts(t *testing.T) {
	t.Helper()
	// The supervisor inherits this thread's mounts, which are shared as under systemd, but not with the host.
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skipf("no mount namespaces: %v", err)
	}
	for _, mode := range []uintptr{unix.MS_PRIVATE, unix.MS_SHARED} {
		if err := unix.Mount("", "/", "", unix.MS_REC|mode, ""); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRunAs_PrivatePasswd(t *testing.T) {
	testtier.Real(t)
	unshareMounts(t)
	r, u := newRig(t), ann
	u.Mounts.Etc = writeEtc(t)
	host := strings.TrimSpace(r.content("/etc/passwd"))
	diff(t, "name", r.outputAs(u, "a/0", "id -un"), "ann")
	const privileges = "grep NoNewPrivs /proc/self/status"
	diff(t, "setuid programs without mounts", r.outputAs(bob, "b/1", privileges), "NoNewPrivs:\t1")
	diff(t, "setuid programs", r.outputAs(u, "a/3", privileges), "NoNewPrivs:\t1")
	diff(t, "accounts of the next process", r.outputAs(bob, "b/0", "cat /etc/passwd"), host)

	p, later := r.startAs(u, "a/1", "exec sleep 300"), t.TempDir()
	if err := unix.Mount("later", later, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(later, unix.MNT_DETACH)
	if !strings.Contains(r.content("/proc/"+strconv.Itoa(p.PID)+"/mounts"), later) {
		t.Error("the process does not see a later mount of the host")
	}

	if err := WithMounts(u.Mounts, exec.Command("id", "70001").Run); err != nil {
		t.Errorf("look up the account under WithMounts: %v", err)
	}
	req := r.request("a/2", "true")
	req.Dir, req.RunAs = "/", &u
	if err := os.Chown(u.Mounts.Etc, int(u.UID), 0); err != nil {
		t.Fatal(err)
	}
	_, err := r.c.Start(r.ctx(), req)
	diff(t, "start with an /etc that the user owns", ReasonOf(err), ReasonSpawnFailed)
}

func TestRunAs_CannotProbeThroughProc(t *testing.T) {
	testtier.Real(t)
	needRoot(t)
	r := newRig(t)
	hers := fmt.Sprintf("/proc/%d/cwd/", r.startAs(ann, "a/0", "exec sleep 300").PID)
	for i, name := range []string{"etc/passwd", "missing"} {
		program, dir := r.request(fmt.Sprint("b/", i), "true"), r.request(fmt.Sprint("c/", i), "true")
		program.Dir, program.Argv, dir.Dir = "/", []string{hers + name}, hers+name
		for _, req := range []StartRequest{program, dir} {
			req.RunAs = &bob
			if _, err := r.c.Start(r.ctx(), req); err == nil || !strings.Contains(err.Error(), "permission denied") {
				t.Errorf("%q in %s: got %v, want permission denied", req.Argv, req.Dir, err)
			}
		}
	}
	// A process can name its shim's directory as /proc/self/cwd.
	own := r.request("b/2", "pwd -P")
	own.Dir, own.RunAs = "/proc/self/cwd", &bob
	if _, err := r.c.Start(r.ctx(), own); err != nil {
		t.Fatal(err)
	}
	r.exit("b/2")
	diff(t, "the shim's directory", r.content(r.file("b/2", "stdout")), "/\n")
}

// sandboxed returns Ann with new temporary directories.
func sandboxed(t *testing.T, keep ...string) User {
	t.Helper()
	u, dir := ann, t.TempDir()
	runScript(t, dir, "install -d -o 70001 tmp var")
	u.Mounts = shim.Mounts{Tmp: dir + "/tmp", VarTmp: dir + "/var", Keep: keep, HideProcesses: true}
	return u
}

func TestRunAs_Sandbox(t *testing.T) {
	testtier.Real(t)
	unshareMounts(t)
	if err := WithMounts(shim.Mounts{HideProcesses: true}, func() error { return nil }); err != nil {
		t.Skip(err)
	}
	// The three directories follow the same rules. The test's own files are not in this one.
	runScript(t, "/", `mount -t tmpfs test /dev/shm; cd /dev/shm; mkdir -p job other closed/open; chmod 700 closed
		touch job/input closed/open/secret; cp /bin/sh sh; ln -s job link; ln -s ../../other closed/open/hint
		ln -s closed/open anns; ln -s job bobs; chown -h 70001 anns; chown -h 70002 bobs
		ln -s ../job other/.link; ln -s .. other/.top; chown -h 70002 other/.link other/.top`)
	r, u := newRig(t), sandboxed(t)
	his := fmt.Sprint("/proc/", r.startAs(bob, "b/0", "exec sleep 300").PID)
	diff(t, "the host's files", r.outputAs(u, "a/0",
		"set -e; find /tmp /var/tmp /dev/shm -mindepth 1; touch /tmp/a /var/tmp/b /dev/shm/c; test -e /proc/$$; test ! -e "+his), "")
	runScript(t, u.Mounts.Tmp, "test -e a; test -e ../var/b; test ! -e /dev/shm/c")
	r.outputAs(ann, "a/1", "test -e /dev/shm/other && test -e "+his)

	for i, tc := range []struct{ dir, program, keep, want string }{
		{"/dev/shm/link", "sh", "/dev/shm/missing", "job job/input link"},
		{"/", "/dev/shm/sh", "/dev/shm", "sh"},
		{"/", "sh", "/dev/shm/anns/hint", "anns closed"},
		{"/", "sh", "/dev/shm/bobs", ""}, // Bob's links select nothing
		{"/", "sh", "/dev/shm/other/.link", "other other/.link other/.top"},
		{"/dev/shm/other/.top", "sh", "/", "other other/.link other/.top"},
		{"/dev/shm", "sh", "/", "anns bobs closed job job/input link other other/.link other/.top sh"},
	} {
		u, req := sandboxed(t, tc.keep), r.request(fmt.Sprint("c/", i), "")
		req.Argv = []string{tc.program, "-c", "cd /dev/shm; echo $(find * | sort; ls anns/)"}
		req.Dir, req.RunAs = tc.dir, &u
		if _, err := r.c.Start(r.ctx(), req); err != nil {
			t.Fatalf("%+v: %v", tc, err)
		}
		r.exit(req.Key)
		diff(t, fmt.Sprintf("%+v", tc), r.content(req.Stdout), tc.want+"\n")
	}

	const readIPC = "readlink /proc/self/ns/ipc"
	hostIPC := r.outputAs(ann, "e/0", readIPC)
	diff(t, "shares System V IPC", r.outputAs(sandboxed(t), "e/1", readIPC) == hostIPC, false)
	u = sandboxed(t, "/dev/shm/anns", "/dev/shm/link", "/dev/shm/sh")
	u.Mounts.Shm = sandboxed(t).Mounts.Tmp
	diff(t, "IPC namespace with a shared /dev/shm", r.outputAs(u, "e/2", readIPC), hostIPC)
	runScript(t, u.Mounts.Shm, `test -L anns -a -d job -a -f sh; test -z "$(find . ! -uid 70001)"`)

	runScript(t, "/dev/shm", "ln -sfn other link")
	diff(t, "a link that has changed since the last process", r.outputAs(u, "e/3", "readlink /dev/shm/link"), "other")
	u.Mounts.Keep = nil
	r.outputAs(u, "e/4", "test -d /dev/shm/job -a ! -r /dev/shm/job")

	runScript(t, "/dev/shm", "mkdir lib; echo bob >lib/code; chown -R 70002 lib")
	u = sandboxed(t, "/dev/shm/lib/code")
	u.Mounts.Shm = sandboxed(t).Mounts.Tmp
	diff(t, "another user's entry", r.outputAs(u, "f/0", "cat /dev/shm/lib/code"), "bob")
	runScript(t, u.Mounts.Shm, "chmod 755 lib; echo ann >lib/code")
	diff(t, "the user's own entry of that name", r.outputAs(u, "f/1", "cat /dev/shm/lib/code"), "ann")

	u, req := sandboxed(t, "/dev/shm/job"), r.request("d/0", "true")
	u.Mounts.Shm, req.Dir, req.RunAs = t.TempDir(), "/", &u
	runScript(t, u.Mounts.Shm, "ln -s /etc job")
	_, err := r.c.Start(r.ctx(), req)
	diff(t, "start with a symlink in place of a mount point", ReasonOf(err), ReasonSpawnFailed)
}
