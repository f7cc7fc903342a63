package install

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/security/tlsconf"
)

// No other test uses these addresses, so probing their ports disturbs none.
const masterHost, workerHost = "127.77.0.1", "127.77.0.2"

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func read(path string) string { return string(must(os.ReadFile(path))) }

func write(path, text string) {
	check(os.MkdirAll(filepath.Dir(path), 0o700))
	check(os.WriteFile(path, []byte(text), 0o700))
}

func newCluster(t *testing.T, hosts ...string) *bundle.Cluster {
	return must(bundle.Init(filepath.Join(t.TempDir(), "prod"), bundle.Spec{Hosts: hosts, Operator: "ann", DNSName: "localhost", TimeZone: "Asia/Tokyo"}))
}

func bundleOf(c *bundle.Cluster, host string) *bundle.Bundle {
	return must(ReadBundle(c.BundlePath(host), nil))
}

// host is a machine without root, whose Spark and Java are fakes.
type host struct {
	Options
	cluster  *bundle.Cluster
	software string
}

func newHost(t *testing.T) *host {
	h := &host{cluster: newCluster(t, masterHost, workerHost), software: t.TempDir()}
	write(h.software+"/jars/spark-core_2.13-4.3.0.jar", "")
	write(h.software+"/bin/spark-class", "#!/bin/sh")
	write(h.software+"/java", "#!/bin/sh\necho 'openjdk version \"17.0.2\"'")
	h.Options = Options{
		Bundle: bundleOf(h.cluster, masterHost), NoStart: true, Layout: userLayout(filepath.Join(t.TempDir(), `a "${b}`)),
		Env: []string{"PATH=" + h.software, "SPARK_HOME=" + h.software},
	}
	return h
}

// run requires that the output, followed by the error, matches want.
func (h *host) run(t *testing.T, want string) {
	t.Helper()
	var out strings.Builder
	h.Out = &out
	fmt.Fprint(&out, Run(t.Context(), h.Options))
	if !regexp.MustCompile("(?s)" + want).MatchString(out.String()) {
		t.Fatalf("no match for %q in:\n%s", want, &out)
	}
}

const succeeds = ".*<nil>$"

func (h *host) renew() {
	check(h.cluster.Renew())
	h.Bundle = bundleOf(h.cluster, masterHost)
}

func (h *host) wantNoChange(t *testing.T, want string) {
	t.Helper()
	snapshot := func() map[string]string {
		files := map[string]string{}
		check(filepath.WalkDir(filepath.Dir(h.Layout.configDir), func(path string, _ fs.DirEntry, err error) error {
			data, _ := os.ReadFile(path)
			files[path] = string(data)
			return err
		}))
		return files
	}
	before := snapshot()
	h.run(t, want)
	if diff := cmp.Diff(before, snapshot()); diff != "" {
		t.Errorf("files (-before +after):\n%s", diff)
	}
}

func TestInit_BundlesHoldOnlyTheirOwnKeys(t *testing.T) {
	c := newCluster(t, masterHost, workerHost)
	line := func(name string, n int) string { return strings.Split(read(filepath.Join(c.Dir(), name)), "\n")[n] }
	for secret, onMaster := range map[string]bool{
		line("ca/"+ca.KeyFile, 1):      false,
		line(bundle.SecretsKeyFile, 0): true, line(bundle.SparkSecretFile, 0): true, "master-tls": true,
	} {
		for host, want := range map[string]bool{masterHost: onMaster, workerHost: false} {
			if got := strings.Contains(read(c.BundlePath(host)), secret); got != want {
				t.Errorf("the bundle of %s has %q: %t, want %t", host, secret, got, want)
			}
		}
	}
}

func TestMakeDirs_GivesTheMasterItsDataDirectory(t *testing.T) {
	needRoot(t)
	const master = 64123
	in := installer{Options: Options{Layout: userLayout(t.TempDir())}, roles: []tlsconf.Role{tlsconf.RoleMaster}}
	in.Layout.master = &syscall.Credential{Uid: master, Gid: master}
	check(in.makeDirs())
	var stat syscall.Stat_t
	check(syscall.Stat(in.Layout.dataDir(tlsconf.RoleMaster), &stat))
	if stat.Uid != master {
		t.Errorf("the directory belongs to UID %d, want %d", stat.Uid, master)
	}
}

func TestRun_TurnsEverythingOn(t *testing.T) {
	h := newHost(t)
	h.Bundle.Files["../escape"] = "x"
	h.DryRun = true
	h.wantNoChange(t, "WARN +Python.*WARN +uv.*write .*master.hcl"+succeeds)
	h.DryRun = false
	h.run(t, succeeds)
	m, _, err := config.LoadMaster(h.Layout.path("master.hcl"), nil, nil)
	check(err)
	w, _, err := config.LoadWorker(h.Layout.path("worker.hcl"), nil, nil)
	check(err)
	got := fmt.Sprintln(m.Access.Tokens, m.InitialPolicy, m.InitialTimeZone, m.Spark.Connect.Port.Number, m.Spark.ReverseProxy, m.HTTP.PublicURL,
		exists(m.Secrets.KeyFile), w.Spark.ShuffleService, must(ca.Show(m.TLS.Dir))[0].Hosts, exists(h.Layout.path("../escape")))
	if want := "required fair Asia/Tokyo 15002 true https://localhost:8080 true true [localhost 127.77.0.1] false\n"; got != want {
		t.Errorf("got %s want %s", got, want)
	}
	h.wantNoChange(t, succeeds)
	h.Bundle, h.Env = nil, h.Env[:1]
	h.wantNoChange(t, succeeds)
}

func TestRun_TakesPythonIndexFromBundle(t *testing.T) {
	h := newHost(t)
	write(h.software+"/uv", "#!/bin/sh")
	h.cluster = must(bundle.Init(t.TempDir()+"/prod", bundle.Spec{Hosts: []string{masterHost}, Operator: "ann", PythonIndex: h.software}))
	h.Bundle = bundleOf(h.cluster, masterHost)
	h.run(t, "WARN +uv +jobs can read no wheel in "+h.software+succeeds)
	write(h.software+"/a.whl", "")
	h.run(t, `ok +uv +\nWARN +account`+succeeds)
	for index, valid := range map[string]bool{"https://site/simple": true, "wheels": false, "https://u:p@site": false} {
		h.cluster.PythonIndex = index
		if err := h.cluster.Renew(); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid: %t", index, err, valid)
		}
	}
}

func TestCheckController_RefusesReadOnlyCgroups(t *testing.T) {
	in := installer{Options: Options{Layout: Layout{systemd: true}}}
	if err := in.checkController("memory", func(string, uint32) error { return nil }); err != nil {
		t.Skip(err)
	}
	err := in.checkController("memory", func(string, uint32) error { return syscall.EROFS })
	if !strings.Contains(fmt.Sprint(err), "read-only") {
		t.Errorf("got %v, want an error about the mount", err)
	}
}

func TestLookupAccount_PrintsTheCommands(t *testing.T) {
	if _, err := lookupAccount("hearth-missing"); !strings.HasSuffix(fmt.Sprint(err), "; useradd --system --user-group "+jobsUser) {
		t.Errorf("got %v, want commands to paste", err)
	}
}

func TestRun_KeepsEdits(t *testing.T) {
	h := newHost(t)
	h.run(t, succeeds)
	path, revoked := h.Layout.path("worker.hcl"), "worker-tls/"+tlsconf.RevokedFile
	mine := strings.Replace(read(path), "# cores", "cores", 1)
	write(path, mine)
	must(must(ca.Open(filepath.Join(h.cluster.Dir(), bundle.CADir))).Revoke("worker/" + workerHost))
	write(h.Layout.path(revoked), read(filepath.Join(h.cluster.Dir(), bundle.CADir, tlsconf.RevokedFile)))
	h.wantNoChange(t, "keep .*revoked.pem.*keep .*worker.hcl"+succeeds)

	must(secretkeys.AddKey(filepath.Join(h.cluster.Dir(), bundle.SecretsKeyFile)))
	h.renew()
	write(h.software+"/uv", "#!/bin/sh")
	h.run(t, "keep [^\n]*worker.hcl.*write [^\n]*worker.hcl"+succeeds)
	if got := read(path); !strings.Contains(got, "\n  cores  = 8") || !strings.Contains(got, h.software+"/uv") {
		t.Errorf("got:\n%s\nwant the edit and uv", got)
	}
	for name, want := range h.Bundle.Files {
		if read(h.Layout.path(name)) != want {
			t.Errorf("%s is not that of the new bundle", name)
		}
	}
	h.wantNoChange(t, "keep .*worker.hcl"+succeeds)

	write(path, strings.Replace(read(path), "join = [", `join = ["mine", `, 1))
	must(h.cluster.Add([]string{"127.77.0.3"}, true))
	h.renew()
	h.run(t, `WARN +files [^\n]*your gossip.join[^\n]*"127.77.0.3"`+succeeds)
	h.wantNoChange(t, "keep [^\n]*worker.hcl[^\n]*gossip.join"+succeeds)

	write(path, strings.Replace(read(path), "cores  =", "coers =", 1))
	check(os.Remove(h.software + "/uv"))
	h.wantNoChange(t, `worker.hcl:\d+.*no such key`)
}

// fakeDaemon starts a process that passes for both daemons, and returns its ID.
func (h *host) fakeDaemon(t *testing.T) int {
	daemon := exec.CommandContext(t.Context(), "sh", "-c", "echo; read line", h.Layout.path("master.hcl"), h.Layout.path("worker.hcl"))
	must(daemon.StdinPipe())
	out := must(daemon.StdoutPipe())
	check(daemon.Start())
	t.Cleanup(func() { daemon.Wait() })
	must(out.Read(make([]byte, 1)))
	return daemon.Process.Pid
}

func TestRun_AppliesFilesOfEarlierRun(t *testing.T) {
	h := newHost(t)
	h.run(t, succeeds)
	pid := h.fakeDaemon(t)
	h.NoStart, h.DryRun = false, true
	for started, want := range map[time.Duration]string{
		-time.Hour: "master +has new settings.*reload worker", time.Hour: "master +is running.*worker +is running",
	} {
		for _, role := range h.Bundle.Roles(masterHost) {
			write(h.Layout.endpointsFile(role), fmt.Sprintf(`{"pid": %d}`, pid))
			check(os.Chtimes(h.Layout.endpointsFile(role), time.Time{}, time.Now().Add(started)))
		}
		h.run(t, want+succeeds)
	}
}

func TestRun_RotatesSecretsKeyTwice(t *testing.T) {
	h := newHost(t)
	for range 2 {
		must(secretkeys.AddKey(filepath.Join(h.cluster.Dir(), bundle.SecretsKeyFile)))
		h.renew()
		h.run(t, "write .*secrets.key"+succeeds)
		path := h.Layout.path(bundle.SecretsKeyFile)
		write(path, strings.SplitAfter(read(path), "\n")[0])
	}
}

func TestRun_KeepsReplacedKeys(t *testing.T) {
	h := newHost(t)
	h.run(t, succeeds)
	for inDir, onHost := range map[string]string{bundle.SparkSecretFile: bundle.SparkSecretFile, "ca/" + ca.GossipKeyFile: "master-tls/" + ca.GossipKeyFile} {
		var want, got []string
		for range 2 {
			want = append(want, read(h.Layout.path(onHost)))
			key := make([]byte, 32)
			must(rand.Read(key))
			write(filepath.Join(h.cluster.Dir(), inDir), base64.StdEncoding.EncodeToString(key)+"\n")
			h.renew()
			h.run(t, "WARN +files +the bundle changes the key in [^\n]*"+onHost+succeeds)
		}
		for _, path := range must(filepath.Glob(h.Layout.path(onHost + ".replaced-*"))) {
			got = append(got, read(path))
		}
		slices.Sort(want)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("copies of %s (-want +got):\n%s", onHost, diff)
		}
	}
}

func TestRun_WarnsIfOthersCanChangeSpark(t *testing.T) {
	h := newHost(t)
	h.run(t, `ok +Spark[^\n]*\nok +Java`)
	check(os.Chmod(h.software+"/jars", 0o777))
	h.run(t, "WARN +Spark +another account can change [^ ]*/jars,"+succeeds)
	if os.Geteuid() == 0 {
		check(os.Chmod(h.software+"/jars", 0o755))
		check(os.Chown(h.software+"/jars", 1000, 1000))
		h.run(t, "WARN +Spark +another account"+succeeds)
	}
}

func TestRun_RefusalChangesNothing(t *testing.T) {
	for want, prepare := range map[string]func(*testing.T, *host){
		"nothing is installed":           func(_ *testing.T, h *host) { h.Bundle = nil },
		"identity.json belongs to":       func(_ *testing.T, h *host) { write(h.Layout.path("master/identity.json"), "x") },
		"worker.json belongs to":         func(_ *testing.T, h *host) { write(h.Layout.path("worker/worker.json"), "x") },
		"master.hcl belongs to":          func(_ *testing.T, h *host) { write(h.Layout.path("master.hcl"), "x") },
		"FAIL +address .*--bind 0.0.0.0": func(t *testing.T, h *host) { h.Bundle = bundleOf(newCluster(t, "198.51.100.7"), "198.51.100.7") },
		"FAIL +Spark .*not found":        func(t *testing.T, h *host) { h.SparkHomes = []string{t.TempDir()} },
		"FAIL +Spark .*install Java":     func(_ *testing.T, h *host) { check(os.Remove(h.software + "/java")) },
		"FAIL +Java .*Java 8":            func(_ *testing.T, h *host) { write(h.software+"/java", "#!/bin/sh\necho 'java version \"1.8.0\"'") },
		"FAIL +clock .*expired": func(t *testing.T, h *host) {
			synctest.Test(t, func(t *testing.T) { h.Bundle = bundleOf(newCluster(t, masterHost), masterHost) }) // in the year 2000
		},
		"FAIL +ports +pid .*network.http_port": func(t *testing.T, h *host) {
			l := must(net.Listen("tcp", masterHost+":0"))
			t.Cleanup(func() { l.Close() })
			h.NoStart, h.DryRun = false, true
			h.Env = append(h.Env, fmt.Sprint("HEARTH_CONFIG_NETWORK_HTTP_PORT=", l.Addr().(*net.TCPAddr).Port))
		},
		"another cluster": func(t *testing.T, h *host) {
			h.run(t, succeeds)
			h.Bundle = bundleOf(newCluster(t, masterHost), masterHost)
		},
		"is installed as": func(t *testing.T, h *host) {
			h.run(t, succeeds)
			h.Bundle = bundleOf(h.cluster, workerHost)
		},
		"has a newer bundle": func(t *testing.T, h *host) {
			old := h.Bundle
			h.renew()
			h.run(t, succeeds)
			h.Bundle = old
		},
		"key.pem was changed by hand": func(t *testing.T, h *host) {
			h.run(t, succeeds)
			write(h.Layout.path("master-tls/key.pem"), "x")
			h.renew()
		},
		"must not be world-writable": func(t *testing.T, h *host) {
			h.run(t, succeeds)
			check(os.Chmod(h.Layout.configDir, 0o777))
			write(h.software+"/java", "#!/bin/sh\n: >'"+h.Layout.path("ran")+"'")
		},
		"revoked certificate .* valid again": func(t *testing.T, h *host) {
			for _, name := range []string{workerHost, masterHost} { // a list may grow
				must(must(ca.Open(filepath.Join(h.cluster.Dir(), bundle.CADir))).Revoke("worker/" + name))
				h.renew()
				h.run(t, succeeds)
			}
			check(os.Remove(filepath.Join(h.cluster.Dir(), bundle.CADir, tlsconf.RevokedFile))) // as in an older backup
			h.renew()
		},
		"lacks a key.*if hearth operator secrets rekey": func(t *testing.T, h *host) { // only an older key
			path := filepath.Join(h.cluster.Dir(), bundle.SecretsKeyFile)
			must(secretkeys.AddKey(path))
			h.renew()
			h.run(t, succeeds)
			write(path, strings.SplitAfter(read(path), "\n")[0])
			h.renew()
		},
		"lacks a key": func(t *testing.T, h *host) {
			h.run(t, succeeds)
			check(os.Remove(filepath.Join(h.cluster.Dir(), bundle.SecretsKeyFile)))
			must(secretkeys.AddKey(filepath.Join(h.cluster.Dir(), bundle.SecretsKeyFile)))
			h.renew()
		},
	} {
		t.Run(want, func(t *testing.T) {
			h := newHost(t)
			prepare(t, h)
			h.wantNoChange(t, want+".*[^>]$")
		})
	}
}

func TestRun_WarnsIfNeedrestartWouldRestartTheDaemons(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		file  string
		warns bool
	}{{"conf.d/other.conf", false}, {"needrestart.conf", true}, {"conf.d/hearth.conf", false}} {
		write(filepath.Join(dir, step.file), "")
		var out strings.Builder
		in := installer{Options: Options{Layout: Layout{needrestartDir: dir}, Out: &out}}
		in.checkNeedrestart()
		if got := strings.Contains(out.String(), "WARN"); got != step.warns {
			t.Errorf("with %s: got %q, want a warning: %v", step.file, &out, step.warns)
		}
	}
}
