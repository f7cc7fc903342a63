//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

const installGuide = "docs/quickstart.md"

// Runs the commands and configuration files of docs/quickstart.md as they are. The test does what the
// prose asks for, and stands in for dpkg and systemd, which make -C test/e2e vm covers.
func TestSparkDeployment_Quickstart(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newGuideRig(t, s)
		for n, h := range r.hosts {
			r.send(t, h, "root", fmt.Sprintf("m%d w%[1]d spark.secret", n+1))
			own := strings.NewReplacer("m1", fmt.Sprint("m", n+1), "w1", fmt.Sprint("w", n+1))
			h.shell(t, "root", "dpkg() { :; }\n"+own.Replace(guideStep(t, "2. Packages")[0]))

			files := e2e.DocBlocks(t, e2e.RepoPath(installGuide), "## 3. Settings", "hcl")
			own = strings.NewReplacer(`"10.0.0.1"`, `"`+h.Addr+`"`, `"`+h.Addr+`"`, `"10.0.0.1"`)
			h.write(t, "/etc/hearth/master.hcl", own.Replace(files[0]))
			h.write(t, "/etc/hearth/worker.hcl", strings.Replace(own.Replace(files[1]), "worker {", "worker {\ncores = 4", 1)) // on any machine

			if got, want := guideStep(t, "4. Start")[0], "systemctl enable --now hearth-master hearth-worker\n"; got != want {
				t.Fatalf("the guide runs %q, but this test emulates %q", got, want)
			}
			h.startMaster(t)
			h.startWorker(t)
		}
		r.copyOperatorToken(t, packagedMasterDir, "me/token")
		r.finishGuide(t)
	})
}

func TestSparkDeployment_QuickstartWithoutRoot(t *testing.T) {
	const user = "cluster"
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newGuideRig(t, s)
		for n, h := range r.hosts {
			h.shell(t, "root", "useradd --create-home --user-group "+user)
			r.send(t, h, user, fmt.Sprintf("m%d w%[1]d spark.secret", n+1))
			own := strings.NewReplacer("m1", fmt.Sprint("m", n+1), "w1", fmt.Sprint("w", n+1, " --cores 4"), "HOST=10.0.0.1", "HOST="+h.Addr)
			script := "export SPARK_HOME=/opt/spark\n" + own.Replace(guideStep(t, "Without root")[0]) + "tail -F master.log worker.log"
			h.master = e2e.StartLogged(t, h.name, nil, append(h.as(user), "bash", "-euc", script)...)
		}
		r.copyOperatorToken(t, "/home/"+user+"/master", "me/token")
		r.awaitStatus(t, "an alarm says that users are not isolated", func(v api.ClusterView) string {
			if alarms := fmt.Sprintf("%+v", v.Alarms); !strings.Contains(alarms, "root") {
				return alarms
			}
			return ""
		})
		r.finishGuide(t)
	})
}

// guideStep returns the shell blocks under a heading of the install guide.
func guideStep(t *testing.T, heading string) []string {
	t.Helper()
	return e2e.DocBlocks(t, e2e.RepoPath(installGuide), "## "+heading, "sh")
}

// newGuideRig creates hosts that meet the install guide's requirements, and runs its step 1.
func newGuideRig(t *testing.T, s e2e.SparkInstall) *rig {
	t.Helper()
	r := newRigHosts(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
	for _, h := range append(r.others(nil), r.client) {
		h.shell(t, "root", "ln -sT "+rigSparkHome(s)+" /opt/spark")
	}
	// The link lets the rig's own commands use the guide's credentials.
	r.client.shell(t, rigOperator, guideStep(t, "1. Certificates")[0]+"ln -s me tls")
	return r
}

// send copies files from the operator's home directory to that of a user on any host.
func (r *rig) send(t *testing.T, to *rigHost, user, files string) {
	t.Helper()
	archive := filepath.Join(r.tempDir(t), "files.tar")
	r.client.shell(t, rigOperator, "tar -cf "+archive+" "+files)
	to.shell(t, user, "tar --no-same-owner -xf "+archive)
}

// finishGuide waits for the cluster and runs steps 5 to 7 of the install guide.
func (r *rig) finishGuide(t *testing.T) {
	r.awaitHealthy(t)
	r.client.shell(t, rigOperator, "curl -k --fail --noproxy '*' https://10.0.0.1:8080/readyz")

	use := guideStep(t, "5. Use it")[0]
	out := r.client.shell(t, rigOperator, use)
	if got := regexp.MustCompile(`(?m)^[a-d] on host\d$`).FindAllString(out, -1); len(got) != 4 {
		t.Errorf("want four lines from hearth run, got:\n%s", out)
	}

	service := model.AppID(regexp.MustCompile(`(?m)^app-\S+$`).FindString(out))
	lost := r.leader(t)
	lost.PowerOff(t)
	r.await(t, "the lost executor is replaced", func() string {
		now := e2e.RunningExecutors(r.describe(t, service))
		if len(now) != 3 || slices.ContainsFunc(now, func(e api.ExecutorView) bool { return e.WorkerName == lost.name }) {
			return fmt.Sprintf("%+v", now)
		}
		return ""
	})

	exports, _, _ := strings.Cut(use, "\n")
	spark := guideStep(t, "7. Run Spark as another user")
	r.client.shell(t, rigOperator, exports+"\n"+spark[0])
	r.send(t, r.client, rigSubmitter, "ann")
	out = e2e.StartLogged(t, "Ann's shell", nil, append(r.client.as(rigSubmitter), "bash", "-euc", spark[1])...).Succeed(t)
	for _, want := range []string{`Pi is roughly 3\.1`, `(?m)^app-\S+ +PythonPi +ann .*FINISHED`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("Ann's output does not match %q", want)
		}
	}
}
