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

// Runs the commands and configuration files of docs/quickstart.md as they are. The test does what the
// prose asks for, and stands in for dpkg and systemd, which make e2e SUITE=vm covers.
func TestSparkDeployment_Quickstart(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		page := e2e.RepoPath("docs/quickstart.md")
		step := func(heading string) []string { return e2e.DocBlocks(t, page, "## "+heading, "sh") }
		r := newRigHosts(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		for _, h := range append(r.others(nil), r.client) {
			h.shell(t, "root", "ln -sT "+rigSparkHome(s)+" /opt/spark")
		}
		// The link lets the rig's own commands use the guide's credentials.
		r.client.shell(t, rigOperator, step("1. Certificates")[0]+"ln -s me tls")
		send := func(to *rigHost, user, files string) {
			archive := filepath.Join(r.tempDir(t), "files.tar")
			r.client.shell(t, rigOperator, "tar -cf "+archive+" "+files)
			to.shell(t, user, "tar --no-same-owner -xf "+archive)
		}
		for n, h := range r.hosts {
			send(h, "root", fmt.Sprintf("m%d w%[1]d spark.secret", n+1))
			own := strings.NewReplacer("m1", fmt.Sprint("m", n+1), "w1", fmt.Sprint("w", n+1))
			h.shell(t, "root", "dpkg() { :; }\n"+own.Replace(step("2. Packages")[0]))

			files := e2e.DocBlocks(t, page, "## 3. Settings", "hcl")
			own = strings.NewReplacer(`"10.0.0.1"`, `"`+h.Addr+`"`, `"`+h.Addr+`"`, `"10.0.0.1"`)
			h.write(t, "/etc/hearth/master.hcl", own.Replace(files[0]))
			h.write(t, "/etc/hearth/worker.hcl", strings.Replace(own.Replace(files[1]), "worker {", "worker {\ncores = 4", 1)) // on any machine

			if got, want := step("4. Start")[0], "systemctl enable --now hearth-master hearth-worker\n"; got != want {
				t.Fatalf("the guide runs %q, but this test emulates %q", got, want)
			}
			h.startMaster(t)
			h.startWorker(t)
		}
		r.copyOperatorToken(t, rigOperator, "me/token")
		r.awaitHealthy(t)
		r.client.shell(t, rigOperator, "curl -k --fail --noproxy '*' https://10.0.0.1:8080/readyz")

		use := step("5. Use it")[0]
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
		spark := step("7. Run Spark as another user")
		r.client.shell(t, rigOperator, exports+"\n"+spark[0])
		send(r.client, rigSubmitter, "ann")
		out = e2e.StartLogged(t, "Ann's shell", nil, append(r.client.as(rigSubmitter), "bash", "-euc", spark[1])...).Succeed(t)
		for _, want := range []string{`Pi is roughly 3\.1`, `(?m)^app-\S+ +PythonPi +ann .*FINISHED`} {
			if !regexp.MustCompile(want).MatchString(out) {
				t.Errorf("Ann's output does not match %q", want)
			}
		}
	})
}
