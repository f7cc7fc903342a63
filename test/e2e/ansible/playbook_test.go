//go:build e2e

package ansible

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
)

const (
	installHeading = "Install the cluster"
	salesResult    = `\|Berlin\| +165\|`
	secret         = "correct-horse-battery"
	// masterPIDs and versions print a line for each of the first three hosts.
	masterPIDs = `for n in 1 2 3; do on $n 'systemctl show --value -p MainPID hearth-master'; done`
	versions   = `for n in 1 2 3; do on $n 'dpkg-query -W hearth'; done`
)

// guide returns a code block of docs/operators/ansible.md.
func guide(t *testing.T, heading, language string, index int) string {
	t.Helper()
	return e2e.DocBlocks(t, e2e.RepoPath("docs/operators/ansible.md"), "## "+heading, language)[index]
}

func wantMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, want := range patterns {
		if !regexp.MustCompile(strings.ReplaceAll(want, guideNet, testNet)).MatchString(text) {
			t.Fatalf("no match for %q in:\n%s", want, tail(text))
		}
	}
}

// writeInventory writes the guide's inventory, with these hosts in place of its own.
func (s *site) writeInventory(t *testing.T, masters, workers []int) {
	t.Helper()
	text, _, _ := strings.Cut(guide(t, installHeading, "yaml", 0), "        "+guideNet)
	for _, n := range masters {
		text += fmt.Sprintf("        %s%d:\n", testNet, n)
	}
	if len(workers) > 0 {
		text += "    hearth_workers:\n      hosts:\n"
	}
	for _, n := range workers {
		text += fmt.Sprintf("        %s%d:\n", testNet, n)
	}
	write(t, s.home+"/inventory.yml", text)
}

// setVars adds a file of variables to the inventory.
func (s *site) setVars(t *testing.T, name, yaml string) {
	t.Helper()
	write(t, s.home+"/group_vars/all/"+name+".yml", yaml)
}

func playCommand(t *testing.T, flags string) string {
	t.Helper()
	return strings.TrimSpace(guide(t, installHeading, "sh", 0)) + " " + flags
}

// play runs the guide's command with more flags. It must succeed.
func (s *site) play(t *testing.T, flags string) string {
	t.Helper()
	return s.sh(t, playCommand(t, flags))
}

// playFails is play for a run that must fail with these messages.
func (s *site) playFails(t *testing.T, flags string, patterns ...string) string {
	t.Helper()
	out := s.sh(t, "! "+playCommand(t, flags))
	wantMatches(t, out, patterns...)
	return out
}

// wantNoChange checks the recap of a run.
func wantNoChange(t *testing.T, out string) {
	t.Helper()
	wantMatches(t, out, `changed=0`)
	if regexp.MustCompile(`changed=[1-9]`).MatchString(out) {
		t.Fatalf("the run has changed something:\n%s", strings.Join(regexp.MustCompile(`(?m)^TASK.*\n(.+\n)*changed.*`).FindAllString(out, -1), "\n"))
	}
}

// keeps fails the test if the output of a script differs after do.
func (s *site) keeps(t *testing.T, script string, do func()) {
	t.Helper()
	before := s.sh(t, script)
	do()
	if after := s.sh(t, script); after != before {
		t.Fatalf("%s: got\n%s\nwant\n%s", script, after, before)
	}
}

// changes fails the test unless each line of a script's output differs after do.
func (s *site) changes(t *testing.T, script string, do func()) {
	t.Helper()
	before := strings.Fields(s.sh(t, script))
	do()
	for i, line := range strings.Fields(s.sh(t, script)) {
		if line == before[i] {
			t.Fatalf("%s: line %d is still %s", script, i+1, line)
		}
	}
}

// await waits until the output of a script matches.
func (s *site) await(t *testing.T, script, pattern string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	e2e.Eventually(t, e2e.SparkWithin, script+" prints "+pattern, func() string {
		if out, _ := s.try(t, "sleep 1; "+script); !want.MatchString(out) { // it may fail for a while
			return "got: " + tail(out)
		}
		return ""
	})
}

// release repacks the deb with another version into the directory of that name, and makes the inventory use it.
func (s *site) release(t *testing.T, version string) {
	t.Helper()
	s.sh(t, "version="+version+`
		mkdir $version && dpkg-deb -R dist/*.deb tree
		sed -i "s/^Version: .*/Version: $version/" tree/DEBIAN/control
		dpkg-deb -Znone -b tree $version && rm -r tree
		cd $version && sha256sum *.deb >SHA256SUMS`)
	s.setVars(t, "release", "hearth_packages: ~/"+version)
}

// One cluster lives through all steps, because an installation takes minutes.
func TestAnsible_ClusterLifecycle(t *testing.T) {
	s := newSite(t)
	s.boot(t, 1, 2, 3, 4)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"wrong checksums", s.refuseWrongChecksums},
		{"install", s.install},
		{"start a job", s.startJob},
		{"add Spark", s.addSpark},
		{"second run", s.runAgain},
		{"wrong directory", s.refuseWrongDirectory},
		{"add a worker and renew", s.addWorkerAndRenew},
		{"settings", s.changeSettings},
		{"upgrade", s.upgrade},
		{"unreachable master", s.loseMaster},
		{"stopped masters", s.stopMasters},
		{"finish the job", s.finishJob},
		{"add a master", s.addMaster},
		{"remove a host", s.removeHost},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

func (s *site) refuseWrongChecksums(t *testing.T) {
	write(t, s.home+"/inventory.yml", strings.ReplaceAll(guide(t, installHeading, "yaml", 0), guideNet, testNet))
	s.sh(t, `mkdir corrupt; cp dist/{*.deb,SHA256SUMS} corrupt; echo >>$(ls corrupt/*.deb)`)
	s.playFails(t, "-e hearth_packages=corrupt", "does not match SHA256SUMS")
	s.playFails(t, `-e '{hearth_cache: other, hearth_spark_archives: {4.1.4: {src: loop.py, checksum: "sha256:`+strings.Repeat("0", 64)+`"}}}'`,
		"checksum .* did not match")
	s.sh(t, `test ! -e prod; on 1 'test ! -e /usr/bin/java && test ! -e /usr/bin/hearth'`)
}

func (s *site) install(t *testing.T) {
	s.wantNoSecrets(t, s.play(t, "-vvv --diff"))
	s.sh(t, `key=$(sed -n 2p prod/ca/ca-key.pem); for n in 1 2 3; do
		on $n 'grep -rsFf - /etc /home /root /tmp /var/{tmp,log,cache/hearth} /var/lib/hearth-* || true' <<<"$key"; done | (! grep .)`)
	wantMatches(t, s.sh(t, guide(t, installHeading, "sh", 1)), salesResult)
	// The hosts reach no index, and that must be the only problem.
	s.await(t, "hearth status", `\AThe cluster is degraded: 3 workers are unhealthy\.\n(?s:.*)WORKER_UNHEALTHY.*pandas`)
}

// wantNoSecrets searches Ansible's output, and the hosts' temporary files and logs.
func (s *site) wantNoSecrets(t *testing.T, out string) {
	t.Helper()
	const pattern = "PRIVATE KEY|" + secret
	if found := regexp.MustCompile(".{0,200}(" + pattern + ")").FindString(out); found != "" {
		t.Fatalf("the output has a secret: %s", found)
	}
	// The pattern goes through standard input, because sudo logs its command.
	found := s.sh(t, `for n in 1 2 3; do on $n 'read -r p; journalctl | grep -E "$p" || true
		grep -rlsE "$p" /home /root /tmp /var/tmp || true' <<<'`+pattern+`'; done`)
	if found != "" {
		t.Fatalf("the hosts have secrets in:\n%s", found)
	}
}

func (s *site) runAgain(t *testing.T) {
	s.keeps(t, masterPIDs+`; sha256sum prod/*.*; on 1 'sha256sum /etc/hearth/{*.*,*/*}'`, func() {
		wantNoChange(t, s.play(t, ""))
		wantNoChange(t, s.play(t, "--check --limit 10.0.0.1"))
	})
}

func (s *site) refuseWrongDirectory(t *testing.T) {
	s.playFails(t, "-e hearth_dir=lost", "already installed on 10.0.0.1, 10.0.0.2, 10.0.0.3")
	s.writeInventory(t, []int{1, 2, 3}, []int{4})
	s.playFails(t, "-e hearth_dir=lost --limit 10.0.0.4", "must reach all masters")
	s.sh(t, "test ! -e lost; hearth cluster init second 10.0.0.1 10.0.0.2 10.0.0.3")
	s.playFails(t, "-e hearth_dir=second --limit hearth_masters", "did not come from")
}

// startJob starts a Spark job that must survive the next steps.
func (s *site) startJob(t *testing.T) {
	s.sh(t, "hearth spark submit --detach --name loop --conf spark.dynamicAllocation.enabled=false --conf spark.cores.max=1 loop.py")
	s.await(t, "hearth logs loop", "counted")
	s.sh(t, "("+jobPIDs+") >pids")
}

// jobPIDs prints the process IDs of the job's driver and executor.
const jobPIDs = `for n in 1 2 3; do on $n 'pgrep -u admin -x java || true'; done`

func (s *site) addWorkerAndRenew(t *testing.T) {
	s.keeps(t, masterPIDs, func() {
		s.keeps(t, "sha256sum prod/*.*", func() {
			wantMatches(t, s.play(t, "--check --limit 10.0.0.1 -e hearth_renew_after_days=0"), `changed: .*cluster renew`)
		})
		s.changes(t, `for n in 1 2 3; do on $n 'md5sum /etc/hearth/*-tls/cert.pem | cut -c -32'; done`, func() {
			s.play(t, "-e hearth_renew_after_days=0")
		})
	})
	s.await(t, "hearth worker list", `node4.*ALIVE|ALIVE.*node4`)
	s.sh(t, `on 4 'test ! -e /etc/hearth/master.hcl && test ! -e /etc/hearth/secrets.key'`)
}

func (s *site) changeSettings(t *testing.T) {
	s.sh(t, `hearth operator ca init public >/dev/null; hearth operator ca issue master/ui --ca-dir public --san ui.example.org --out ui
		cp ui/cert.pem ui.pem; cp ui/key.pem ui-key.pem`)
	s.setVars(t, "settings", guide(t, "Change the settings", "yaml", 0)+"  secret: "+secret+"\n")
	s.changes(t, masterPIDs, func() { s.wantNoSecrets(t, s.play(t, "-vvv --diff")) })
	wantMatches(t, s.sh(t, `on 2 'cat /etc/hearth/master.hcl; runuser -u hearth-master cat /etc/hearth/secret'`), `ui-key\.pem`, secret)
	s.await(t, `hearth worker list -o json | grep -c '"cores": *6,'`, `^4\n`)

	// A mistake reaches no daemon, and a new file alone restarts the master.
	s.keeps(t, masterPIDs, func() {
		s.playFails(t, `--limit 10.0.0.2 -e '{hearth_master_config: "http { colour = 1 }"}'`, `master.override.hcl.*http.colour`)
	})
	s.playFails(t, `--limit 10.0.0.2 -e '{hearth_master_files: {secrets.key: x}}'`, "hearth_master_files has secrets.key")
	s.setVars(t, "settings", guide(t, "Change the settings", "yaml", 0)+"  secret: changed\n")
	s.changes(t, "on 2 'systemctl show -p MainPID hearth-master'", func() { s.play(t, "--limit 10.0.0.2") })
}

// addSpark gives one host a second release, from a local archive with the layout of Apache's.
func (s *site) addSpark(t *testing.T) {
	version := os.Getenv("HEARTH_E2E_SPARK")
	sum := s.sh(t, "tar -c -C $REPO/.cache/spark/"+version+" pyspark/{bin,sbin,jars,python} | gzip -1 >spark.tgz; sha512sum <spark.tgz")
	write(t, s.home+"/host_vars/"+testNet+"1.yml", guide(t, "Add a Spark release", "yaml", 0)+
		fmt.Sprintf("hearth_spark_archives: {%s: {src: ~/spark.tgz, checksum: 'sha512:%s'}}", version, sum[:128]))
	s.sh(t, "on 1 'mkdir -p /opt/.spark-"+version+".partial/jars'") // as after an interruption
	s.keeps(t, masterPIDs, func() { s.play(t, "--limit 10.0.0.1") })
	wantMatches(t, s.sh(t, "on 1 'ls -A /opt'"), `^spark-\S+\nspark-\S+\n$`)
	wantMatches(t, s.sh(t, "hearth spark submit --follow --spark-version "+version+" examples/spark/sales.py"), salesResult)
}

// oldBinaries prints the daemons that still run a replaced binary.
const oldBinaries = `for n in 1 2 3 4; do on $n 'for pid in $(systemctl show --value -p MainPID "hearth-*"); do
	readlink /proc/$pid/exe | grep deleted || true; done'; done`

// masterRestarts prints the time of each stop and start of a master, in order.
const masterRestarts = `for n in 1 2 3; do on $n 'journalctl -o short-unix -u hearth-master _PID=1'; done |
	grep -E 'Stopping|Started' | sort -n | tail -n 6`

func (s *site) upgrade(t *testing.T) {
	s.release(t, "90.0.0")
	s.changes(t, masterPIDs, func() { s.play(t, "") })
	wantMatches(t, s.sh(t, versions), `^(hearth\s90.0.0\n){3}$`)
	wantMatches(t, s.sh(t, oldBinaries), `^$`)
	wantMatches(t, s.sh(t, masterRestarts), `^(.*Stopping.*\n.*Started.*\n){3}$`)
	s.keeps(t, versions, func() {
		s.playFails(t, "-e hearth_packages=dist --limit 10.0.0.1", "has Hearth 90.0.0, and the package has the older")
	})
}

func (s *site) loseMaster(t *testing.T) {
	const survivors = `for n in 1 2; do on $n 'systemctl show -p MainPID hearth-master'; done`
	// Only the master and sshd stop, because the job may run on this host.
	s.sh(t, `on 3 'systemctl stop hearth-master; systemd-run -q sh -c "sleep 1; systemctl kill ssh"'`)
	s.await(t, "on 3 true", "Connection refused")
	s.keeps(t, survivors, func() {
		s.playFails(t, "", `unreachable or have failed: 10.0.0.3\.`, `10.0.0.4 +: ok=\d\d+ +changed=0`)
		s.release(t, "91.0.0")
		message := strings.Join(strings.Fields(guide(t, "If a host is down", "text", 0)), " ")
		s.playFails(t, "", message)
	})
	wantMatches(t, s.sh(t, "on 2 'dpkg-query -W hearth'"), "90.0.0")
	s.sh(t, "hearth submit --wait --private-dir -- true")
}

// stopMasters continues the refused upgrade. All hosts are reachable, but only the first master runs.
func (s *site) stopMasters(t *testing.T) {
	s.inside(t, 3, "systemctl start ssh")
	s.sh(t, "on 2 'systemctl stop hearth-master'")
	s.play(t, "")
	wantMatches(t, s.sh(t, versions), `^(hearth\s91.0.0\n){3}$`)
	wantMatches(t, s.sh(t, oldBinaries), `^$`)

	s.play(t, "--limit 10.0.0.2 -e hearth_packages=90.0.0 -e hearth_allow_downgrade=true")
	wantMatches(t, s.sh(t, "on 2 'dpkg-query -W hearth'"), "90.0.0")
}

func (s *site) finishJob(t *testing.T) {
	before := e2e.ReadText(t, s.home+"/pids")
	if now := s.sh(t, jobPIDs); now != before || len(strings.Fields(now)) != 2 {
		t.Fatalf("the job has the processes %q, want the same driver and executor as before, %q", now, before)
	}
	s.sh(t, "for n in 1 2 3; do on $n 'touch /srv/stop'; done; hearth wait loop")
}

// addMaster promotes the worker.
func (s *site) addMaster(t *testing.T) {
	s.writeInventory(t, []int{1, 2, 3, 4}, nil)
	s.keeps(t, masterPIDs, func() { s.play(t, "--limit 10.0.0.1,10.0.0.4") })
	s.await(t, `hearth cluster login prod >/dev/null; hearth operator raft list -o json | grep -c '"voter": *true'`, `^4\n`)
}

func (s *site) removeHost(t *testing.T) {
	s.writeInventory(t, []int{1, 2, 3}, nil)
	s.playFails(t, "--limit 10.0.0.1", `not in the inventory: 10.0.0.4\.`)
	s.sh(t, "hearth cluster remove prod 10.0.0.4")
	s.writeInventory(t, []int{1, 2, 3, 4}, nil)
	s.playFails(t, "--limit 10.0.0.1,10.0.0.4", "If you have removed this host")
	s.sh(t, "test ! -e prod/10.0.0.4.bundle; on 1 'test -s /etc/hearth/master-tls/revoked.pem'")
}

// Follows docs/operators/install.md on a bare host. A directory stands in for PyPI.
func TestAnsible_ManualGuideOnBareHost(t *testing.T) {
	s := newSite(t)
	s.boot(t, 1)
	manual := e2e.NewGuide(e2e.RepoPath("docs/operators/install.md"))
	blocks := slices.Concat(manual.Blocks(t, "1. Describe the cluster"), manual.Blocks(t, "2. Install each host"))
	write(t, s.home+"/host.sh", manual.Blocks(t, "Prepare each host")[0]+blocks[2])
	s.sh(t, strings.ReplaceAll(blocks[0]+blocks[1], "10.0.0.1 10.0.0.2 10.0.0.3", "10.0.0.1"))
	s.sh(t, `scp -r host.sh "$INPUTS/downloads" 10.0.0.1:
		on 1 'printf "[global]\nno-index = true\nfind-links = /home/admin/downloads\n" >/etc/pip.conf'`)
	wantMatches(t, s.sh(t, "ssh 10.0.0.1 sh -e host.sh"), `ok +Spark +4\.1`, `ok +Java`, `ok +uv`, "has joined prod")
	wantMatches(t, s.sh(t, guide(t, installHeading, "sh", 1)), salesResult)
}

// The host has its own kernel, so systemd can delegate cgroups to the worker. It is also the only master.
func TestAnsibleVM_OneHost(t *testing.T) {
	const n = 9
	s := newSite(t)
	s.bootVM(t, n)
	s.writeInventory(t, []int{n}, nil)
	// Java and Spark would take many minutes on an emulated CPU, and TestAnsible_ClusterLifecycle covers them.
	s.setVars(t, "emulated", "hearth_spark_versions: []\nhearth_java_package: procps")
	began := time.Now()
	if out := s.play(t, ""); strings.Contains(out, "cannot enforce") {
		t.Errorf("the worker has no cgroups:\n%s", tail(out))
	}
	t.Logf("the installation took %s", time.Since(began).Round(time.Second))
	s.sh(t, "on 9 'systemctl is-enabled hearth-master && systemctl is-enabled hearth-worker'")
	wantMatches(t, s.sh(t, `hearth cluster login ~/prod
		! hearth submit --private-dir --wait --enforce-memory --memory 32m -- dd if=/dev/zero of=/dev/null count=1 bs=64M`),
		"memory limit of 32 MiB")
	t.Log("the worker enforces limits")
	wantNoChange(t, s.play(t, ""))
	t.Log("the second run has changed nothing")

	s.release(t, "90.0.0")
	s.keeps(t, "on 9 'systemctl show -p MainPID hearth-master'", func() { s.playFails(t, "", "the quorum needs every master") })
}
