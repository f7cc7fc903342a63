//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	installStep = "2. Install each host"
	guideHosts  = "10.0.0.1 10.0.0.2 10.0.0.3"
	// guideShell stands in for dpkg and sizes the workers for any machine. A class cache takes a minute.
	guideShell = `[ "${` + config.EnvPrebuiltCaches + `-}" ] || export HEARTH_CONFIG_SPARK_CLASS_SHARING=false; ` +
		`ln -sf /bin/true dpkg; PATH=.:$PATH; export HEARTH_CONFIG_{WORKER_CORES=4,WORKER_MEMORY=8g}`
)

// Runs the commands of docs/operators/install.md as they are, and does what the prose asks for. The hosts have
// no systemd, which make -C test/e2e vm covers.
func TestSparkDeployment_Quickstart(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newGuideRig(t, s)
		r.install(t, installStep, "root", r.hosts...)
		r.logIn(t)
		r.wantNoAlarm(t)
		r.finishGuide(t)
	})
}

func TestSparkDeployment_QuickstartWithoutRoot(t *testing.T) {
	const user = "cluster"
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newGuideRig(t, s)
		for _, h := range r.hosts {
			h.shell(t, "root", "useradd --create-home --user-group "+user)
			wantMatches(t, h.shell(t, user, "! hearth cluster install 2>&1"), "run this command as root")
			h.shell(t, "root", "rmdir /etc/hearth")
		}
		r.install(t, "Without root", user, r.hosts...)
		r.logIn(t)
		r.awaitStatus(t, "an alarm says that users are not isolated", func(v api.ClusterView) string {
			if alarms := fmt.Sprintf("%+v", v.Alarms); !strings.Contains(alarms, "root") {
				return alarms
			}
			return ""
		})
		lost := r.finishGuide(t)
		e2e.RunTool(t, "", "ip", "-n", lost.Space, "link", "set", "eth0", "up")
		wantMatches(t, r.guide.Run(t, lost.as(user), guideShell, "./hearth cluster install"), "has joined prod")
		r.awaitHealthy(t)
	})
}

func TestSparkDeployment_QuickstartNotebook(t *testing.T) {
	testtier.Long(t)
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		python, r := "venv/bin/python", newGuideRig(t, s)
		r.client.shell(t, rigOperator, e2e.WheelScript(t, r.shared, "connect"))
		r.operate(t, "cluster", "renew", "prod", "--python-index", e2e.PythonWheels(t))
		for _, h := range r.hosts {
			h.shell(t, "root", "! python3 -c 'import pyarrow' 2>/dev/null && ln -s "+e2e.UV(t)+" /usr/bin/uv")
		}
		wantMatches(t, r.install(t, installStep, "root", r.hosts...), `ok +Python .* adds pandas`)
		login := r.logIn(t)
		code := regexp.MustCompile(`(?ms)^import hearth_spark.*\.show\(\)$`).FindString(login)
		wantMatches(t, login, "sc://hearth.example.org:15002")
		r.client.write(t, "/etc/notebook.py", code+pythonFeatures+connectFeatures)
		wantMatches(t, e2e.StartLogged(t, "notebook", nil, append(r.client.as(rigOperator), python, "/etc/notebook.py")...).Succeed(t),
			`\|  4\|`, "features work", "foreachBatch works")
		r.guide.Report(t, "the first query")
		wantMatches(t, r.client.shell(t, rigOperator, `echo s3cret | hearth secret set db
			hearth run --private-dir --secret DB=db 'echo $DB $(id -un)' ::: ok`), "s3cret admin ok")
		r.wantNoAlarm(t)
	})
}

// No job runs. Only the first host has uv, and its directory of wheels is empty at first.
func TestSparkDeployment_QuickstartReportsMissingPackages(t *testing.T) {
	testtier.Long(t)
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		const restart = "hearth worker restart --data-dir /var/lib/hearth-worker"
		wheels, r := e2e.PythonWheels(t), newGuideRig(t, s)
		awaitAlarm := func(what string, want bool) {
			t.Helper()
			took := r.await(t, what, func() string {
				status := r.hearth(t, rigOperator, "status")
				reported := strings.Contains(status.Stdout, "WORKER_UNHEALTHY") && strings.Contains(status.Stdout, "pandas")
				if reported != want || !strings.Contains(status.Stdout, "3 ALIVE") {
					return "status: " + status.Stdout + status.Stderr
				}
				return ""
			})
			t.Logf("%s after %s", what, took)
		}
		h := r.hosts[0]
		r.operate(t, "cluster", "renew", "prod", "--python-index", "/opt/hearth-test-wheels")
		h.shell(t, "root", "mkdir -m 755 /opt/hearth-test-wheels; ln -s "+e2e.UV(t)+" /usr/bin/uv")
		wantMatches(t, r.install(t, installStep, "root", r.hosts...), `WARN +Python .* lacks pandas.* cannot install them`)
		r.step(t, "3. Log in") // the alarm can take until the next scan of the workers
		awaitAlarm("status reports the installer's warning", true)
		h.shell(t, "root", restart)
		awaitAlarm("the restarted worker reports it", true)
		h.shell(t, "root", "install -m 644 "+wheels+"/*.whl /opt/hearth-test-wheels; "+restart)
		// A restart alone can interrupt the alarm until the next scan.
		r.await(t, "the worker has installed the packages", func() string {
			return h.shell(t, "root", "grep -q 'health check passes again.*pandas' /var/log/hearth/worker.log || echo not yet")
		})
		awaitAlarm("the alarm ends", false)
	})
}

// The client becomes a worker and then a master.
func TestSparkDeployment_QuickstartAddAndRenew(t *testing.T) {
	testtier.Long(t)
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newFourHostRig(t, s)
		r.hosts = append(r.hosts, r.client)

		r.guide.Run(t, r.client.as(rigOperator), "", e2e.RunbookStep(t, "certificates", "## Renew the certificates"))
		wantMatches(t, r.install(t, installStep, "root", r.hosts...), `(?s)(is running as process.*){7}`)
		for role, port := range map[string]int{"master": 8080, "worker": 8081} {
			r.await(t, "the "+role+" presents its new certificate", func() string {
				return r.hosts[0].shell(t, "root", fmt.Sprintf(`python3 -c 'import ssl; print(ssl.get_server_certificate(("10.0.0.1", %d)), end="")' |
					cmp - /etc/hearth/%s-tls/cert.pem 2>&1 || true`, port, role))
			})
		}

		r.operate(t, "cluster", "add", "--as-master", "prod", r.client.Addr)
		r.install(t, installStep, "root", r.hosts...)
		r.step(t, "3. Log in")
		r.awaitHealthy(t)
	})
}

// Each master fails to start at the first attempt. Only the last host offers Spark.
func TestSparkDeployment_InstallOnOtherAddresses(t *testing.T) {
	testtier.Long(t)
	forEachSpark(t, installOnOtherAddresses)
}

func installOnOtherAddresses(t *testing.T, s e2e.SparkInstall) {
	for kind, flags := range map[addresses]string{hostNames: "", ipv6: "", behindNAT: "--bind 0.0.0.0"} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			r := newRigHosts(t, rigOptions{addresses: kind, installs: []e2e.SparkInstall{s}})
			dir := r.shared + "/prod"
			r.operate(t, "cluster", "init", dir, r.hosts[0].public, r.hosts[1].public, r.hosts[2].public)
			for _, h := range r.hosts {
				t.Cleanup(func() { h.checkInstalledLogs(t) })
				install := fmt.Sprintf("umask 077; hearth cluster install %s - <%s/%s.bundle", flags, dir, strings.ReplaceAll(h.public, ":", "-"))
				wantMatches(t, h.shell(t, "root", "chmod 777 "+packagedMasterDir+"; "+install+" 2>&1 || true"), "(?s)master has not started.*chmod 700")
				h.shell(t, "root", "rm -r "+packagedMasterDir+"; umask 077; hearth cluster install")
			}
			out := r.hosts[2].shell(t, "root", "hearth cluster install --spark-home "+rigSparkHome(s))
			wantMatches(t, out, "(?s)reload worker.*has joined")
			r.operate(t, "cluster", "login", dir)
			r.awaitHealthy(t)
			r.operate(t, "submit", "--wait", "--private-dir", "--", "true")
		})
	}
}

// guideRig has hosts that meet the install guide's requirements. The rig's commands use the stored login.
type guideRig struct {
	*rig
	guide   *e2e.Guide
	prelude string // precedes the installation on each host
}

// newGuideRig runs step 1. Only s is in /opt/spark.
func newGuideRig(t *testing.T, s e2e.SparkInstall, more ...e2e.SparkInstall) guideRig {
	t.Helper()
	hosts := newRigHosts(t, rigOptions{installs: append([]e2e.SparkInstall{s}, more...)})
	for _, h := range append(hosts.others(nil), hosts.client) {
		h.shell(t, "root", "mkdir /home/root; ln -sT "+rigSparkHome(s)+` /opt/spark; printf '%s hearth.example.org\n' `+guideHosts+" >>/etc/hosts")
		t.Cleanup(func() { h.checkInstalledLogs(t) })
	}
	hosts.client.shell(t, rigOperator, "mkdir bin dist; ln -s /usr/bin/hearth bin; touch dist/hearth_0_amd64.deb")
	r := guideRig{hosts, e2e.NewGuide(e2e.RepoPath("docs/operators/install.md")), guideShell}
	r.step(t, "1. Describe the cluster")
	return r
}

// newFourHostRig installs three hosts, and then adds the client as a host without a master.
func newFourHostRig(t *testing.T, s e2e.SparkInstall) guideRig {
	t.Helper()
	r := newGuideRig(t, s)
	r.install(t, installStep, "root", r.hosts...)
	r.logIn(t)
	r.hostsStep(t, "Add a host")
	r.install(t, installStep, "root", r.client)
	r.awaitWorker(t, r.client, model.WorkerAlive)
	return r
}

func (h *rigHost) checkInstalledLogs(t *testing.T) {
	for _, pattern := range []string{"/var/log/hearth/*.log", "/home/*/.local/state/hearth/*/*.log"} {
		logs, _ := filepath.Glob(h.path(pattern)) // the pattern is valid
		for _, path := range logs {
			text, _ := os.ReadFile(path)
			if at := e2e.CrashPattern.Find(text); at != nil || t.Failed() {
				t.Errorf("=== %s %s: %s\n%s", h.name, filepath.Base(path), at, text[max(0, len(text)-4000):])
			}
		}
	}
}

// step runs the first block under a heading as the operator.
func (r guideRig) step(t *testing.T, heading string) string {
	t.Helper()
	return r.guide.Run(t, r.client.as(rigOperator), "", r.guide.Blocks(t, heading)[0])
}

// hostsStep is like step, for a heading of docs/operators/hosts.md.
func (r guideRig) hostsStep(t *testing.T, heading string) {
	t.Helper()
	r.guide.Run(t, r.client.as(rigOperator), "", e2e.RunbookStep(t, "hosts", "## "+heading))
}

// install runs the block that copies the files, and then the next one on each host.
func (r guideRig) install(t *testing.T, heading, user string, hosts ...*rigHost) (out string) {
	t.Helper()
	blocks, transit := r.guide.Blocks(t, heading), r.tempDir(t)
	scp := fmt.Sprintf(`scp() { tar --transform 's|.*/||S' -Pcf "%s/${3%%:}" "$1" "$2"; }`, transit)
	for _, h := range hosts {
		r.guide.Run(t, r.client.as(rigOperator), scp, strings.Replace(blocks[0], guideHosts, h.Addr, 1))
		out += r.guide.Run(t, h.as(user), "tar --no-same-owner -xf "+transit+"/"+h.Addr+"\n"+r.prelude, blocks[1])
	}
	wantMatches(t, out, "this host has joined prod\n$")
	return out
}

// logIn runs step 3, which must work without a pause.
func (r guideRig) logIn(t *testing.T) string {
	t.Helper()
	out := r.step(t, "3. Log in")
	r.guide.Report(t, "the first login")
	r.awaitHealthy(t)
	return out
}

func (r guideRig) wantNoAlarm(t *testing.T) {
	t.Helper()
	r.awaitStatus(t, "there is no alarm", func(v api.ClusterView) string { return strings.Trim(fmt.Sprintf("%+v", v.Alarms), "[]") })
}

func wantMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, want := range patterns {
		if !regexp.MustCompile(want).MatchString(text) {
			t.Fatalf("no match for %q in:\n%s", want, text)
		}
	}
}

// finishGuide runs steps 4 and 5, and returns the host that it has powered off.
func (r guideRig) finishGuide(t *testing.T) (lost *rigHost) {
	out := r.step(t, "4. Test a failure")
	if got := regexp.MustCompile(`(?m)^[a-d] on host\d$`).FindAllString(out, -1); len(got) != 4 {
		t.Errorf("want four lines from hearth run, got:\n%s", out)
	}
	service := model.JobID(regexp.MustCompile(`(?m)^app-\S+$`).FindString(out))
	lost = r.installedLeader(t, nil)
	lost.PowerOff(t)
	r.await(t, "the lost executor is replaced", func() string {
		now := e2e.RunningExecutors(r.describe(t, service))
		if len(now) != 3 || slices.ContainsFunc(now, func(e api.ExecutorView) bool { return e.WorkerName == lost.name }) {
			return fmt.Sprintf("%+v", now)
		}
		return ""
	})

	const addUser = "5. Add a user"
	r.step(t, addUser)
	r.client.shell(t, "root", "install -m 600 -o ann ~admin/ann.login ~ann")
	out = e2e.StartLogged(t, "Ann's shell", nil, append(r.client.as(rigSubmitter), "bash", "-euc", r.guide.Blocks(t, addUser)[1])...).Succeed(t)
	wantMatches(t, out, `Pi is roughly 3\.1`, `(?m)^app-\S+ +PythonPi +ann .*UNKNOWN`)
	return lost
}
