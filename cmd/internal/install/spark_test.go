package install

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// startFailsWith makes the fake Spark print an error that a real one has printed.
func startFailsWith(text string) func(*testing.T, *host) {
	return func(_ *testing.T, h *host) {
		write(h.software+"/bin/spark-class", "#!/bin/sh\necho '"+text+"'; exit 1")
	}
}

func withVariable(assignment string) func(*testing.T, *host) {
	return func(_ *testing.T, h *host) { h.Env = append(h.Env, strings.ReplaceAll(assignment, "$DIR", h.software)) }
}

// named gives the host a name with these addresses.
func named(name, bind string, addrs ...string) func(*testing.T, *host) {
	return func(t *testing.T, h *host) {
		h.Bundle, h.Bind = bundleOf(newCluster(t, name), name), bind
		h.lookup = func(context.Context, string, string) (found []netip.Addr, _ error) {
			for _, addr := range addrs {
				found = append(found, netip.MustParseAddr(addr))
			}
			return found, nil
		}
	}
}

func TestRun_ReportsWhatWouldFailFirstJob(t *testing.T) {
	const refuses = ".*nothing was changed"
	for want, prepare := range map[string]func(*testing.T, *host){
		"FAIL +Java .*too new for Spark 4.3.0" + refuses:  startFailsWith("java.lang.UnsupportedOperationException: getSubject is not supported"),
		"FAIL +Spark .*lacks Hadoop" + refuses:            startFailsWith("Caused by: java.lang.ClassNotFoundException: " + hadoopLogin),
		"FAIL +Spark .*Unrecognized option: -x" + refuses: startFailsWith("Unrecognized option: -x"),
		"FAIL +Spark .*Permission denied" + refuses:       func(_ *testing.T, h *host) { check(os.Chmod(h.software+"/bin/spark-class", 0o644)) },
		"WARN +Java .*Java 21, which Spark 3.5.9" + succeeds: func(_ *testing.T, h *host) {
			check(os.Rename(h.software+"/jars/spark-core_2.13-4.3.0.jar", h.software+"/jars/spark-core_2.12-3.5.9.jar"))
			write(h.software+"/java", "#!/bin/sh\necho 'openjdk version \"21.0.1\"'")
		},
		"FAIL +disk +Spark cannot use [^ ]*/java/a" + refuses:            withVariable("SPARK_LOCAL_DIRS=$DIR/java/a"),
		"WARN +disk +Spark cannot use [^ ]*/java/a" + succeeds:           withVariable("SPARK_LOCAL_DIRS=$DIR/java/a,$DIR/new"),
		"WARN +size .*offers 1 and" + succeeds:                           withVariable("HEARTH_CONFIG_WORKER_CORES=1"),
		"WARN +size .* and 2048 MiB" + succeeds:                          withVariable("SPARK_WORKER_MEMORY=2g"),
		"FAIL +address +node1 does not resolve" + refuses:                named("node1", "0.0.0.0"),
		"FAIL +address .*would not reach " + masterHost + refuses:        named("node1", masterHost, "127.0.1.1"),
		"FAIL +address +Spark does not accept the name node_1" + refuses: named("node_1", "", "127.0.1.1"),
		"ok +address +node1, on all interfaces" + succeeds:               named("node1", "", "10.0.0.1", "127.0.1.1"),
	} {
		h := newHost(t)
		h.DryRun = true
		prepare(t, h)
		h.run(t, want)
	}
}

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

func TestRun_RefusesSparkThatUsersCannotRead(t *testing.T) {
	needRoot(t)
	const jobs = 64123
	h := newHost(t)
	h.Layout.jobs, h.DryRun = &syscall.Credential{Uid: jobs, Gid: jobs}, true
	write(h.software+"/jars/scala-library.jar", "")
	write(h.software+"/python/lib/pyspark.zip", "")
	check(os.Chmod(filepath.Dir(h.software), 0o755))
	check(filepath.WalkDir(h.software, func(path string, _ os.DirEntry, _ error) error { return os.Chmod(path, 0o755) }))
	h.run(t, succeeds)
	for _, name := range []string{"/jars", "/jars/scala-library.jar", "/python/lib/pyspark.zip"} {
		check(os.Chown(h.software+name, 0, jobs))
		check(os.Chmod(h.software+name, 0o750))
		h.run(t, "FAIL +Spark +jobs cannot read "+h.software+name+":")
		check(os.Chmod(h.software+name, 0o755))
	}
	private := t.TempDir()
	check(os.Chmod(private, 0o700))
	h.Env = append(h.Env, "SPARK_LOCAL_DIRS="+private+"/spill")
	h.run(t, "FAIL +disk .*jobs cannot enter "+private)
}

func TestRun_WarnsOfUVThatAUserOwns(t *testing.T) {
	needRoot(t)
	h := newHost(t)
	h.Layout.jobs, h.DryRun = &syscall.Credential{Uid: 64123, Gid: 64123}, true
	write(h.software+"/uv", "#!/bin/sh")
	check(os.Chmod(filepath.Dir(h.software), 0o755))
	check(filepath.WalkDir(h.software, func(path string, _ os.DirEntry, _ error) error { return os.Chmod(path, 0o755) }))
	check(os.Chown(h.software+"/uv", 5001, -1))
	h.run(t, "WARN +uv .*a job could replace "+h.software+"/uv")
}

func TestRun_RefusesWorkDirWithoutExec(t *testing.T) {
	needRoot(t)
	h, dir := newHost(t), t.TempDir()
	if err := unix.Mount("none", dir, "tmpfs", unix.MS_NOEXEC, "mode=700"); err != nil {
		t.Skipf("cannot mount: %v", err)
	}
	t.Cleanup(func() { check(unix.Unmount(dir, 0)) })
	h.Layout, h.DryRun = userLayout(dir), true
	h.run(t, "WARN +disk [^\n]*/master .*FAIL +disk [^\n]*/work is mounted noexec")
}
