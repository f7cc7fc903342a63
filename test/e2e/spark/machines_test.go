//go:build e2e && spark

package spark

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// newStreamRig follows the install guide on hosts without Spark. It then starts a supervised driver and a
// singleton, which stand in for streams.
func newStreamRig(t *testing.T) (r guideRig, streams []string) {
	t.Helper()
	r = guideRig{newRigHosts(t, rigOptions{}), e2e.NewGuide(e2e.RepoPath("docs/operators/install.md")), guideShell}
	for _, h := range append(r.others(nil), r.client) {
		h.shell(t, "root", `mkdir /home/root; printf '%s hearth.example.org\n' `+guideHosts+" >>/etc/hosts")
		t.Cleanup(func() { h.checkInstalledLogs(t) })
	}
	r.client.shell(t, rigOperator, "mkdir dist; touch dist/hearth_0_amd64.deb")
	r.step(t, "1. Describe the cluster")
	r.install(t, installStep, "root", r.hosts...)
	r.logIn(t)
	for _, policy := range []string{"", "--disconnect singleton"} {
		out := r.client.shell(t, rigOperator, "hearth submit --deploy-mode cluster --supervise "+policy+" -- sleep 3600")
		streams = append(streams, regexp.MustCompile(`driver-\S+`).FindString(out))
	}
	r.awaitStreams(t, streams, nil)
	return r, streams
}

// awaitStreams waits until each driver has a process on a worker that is not in lost.
func (r guideRig) awaitStreams(t *testing.T, streams []string, lost []api.WorkerView) {
	t.Helper()
	for _, id := range streams {
		r.await(t, id+" runs", func() string {
			d := r.driver(t, id)
			onLost := slices.ContainsFunc(lost, func(w api.WorkerView) bool { return w.ID == d.Driver.Worker })
			if d.State != model.JobRunning || onLost {
				return fmt.Sprintf("it is %s on %s: %s", d.State, d.Driver.Worker, d.Reason)
			}
			return ""
		})
	}
	r.await(t, "each driver has one process", func() string {
		count := 0
		for _, h := range r.hosts {
			for _, pid := range h.PIDs(t) {
				if slices.Equal(proc.Cmdline(pid), []string{"sleep", "3600"}) {
					count++
				}
			}
		}
		if count != len(streams) {
			return fmt.Sprintf("there are %d", count)
		}
		return ""
	})
}

func (r guideRig) status(t *testing.T) (v api.ClusterView) {
	t.Helper()
	r.operate(t, "status", "-o", "json").Decode(t, &v)
	return v
}

// rebuild destroys hosts with their data, and installs their bundles on the empty machines.
func (r guideRig) rebuild(t *testing.T, hosts ...*rigHost) {
	t.Helper()
	for _, h := range hosts {
		h.PowerOff(t)
	}
	for _, h := range hosts {
		e2e.RunTool(t, "", "ip", "-n", h.Space, "link", "set", "eth0", "up")
		h.shell(t, "root", "find /etc/hearth /var/lib/hearth-{master,worker,work} -mindepth 1 -delete")
	}
	r.install(t, installStep, "root", hosts...)
}

func TestSparkDeployment_RestoreOntoRebuiltHosts(t *testing.T) {
	testtier.Long(t)
	forEachSpark(t, restoreOntoRebuiltHosts)
}

func restoreOntoRebuiltHosts(t *testing.T, _ e2e.SparkInstall) {
	r, streams := newStreamRig(t)
	lost := r.status(t).Workers
	r.operate(t, "operator", "snapshot", "save", "backup.snap")
	r.rebuild(t, r.hosts...)
	r.step(t, "3. Log in") // the new cluster knows no token
	r.operate(t, "operator", "snapshot", "restore", "--yes", "backup.snap")
	restored := time.Now()
	r.awaitStreams(t, streams, lost)
	took := time.Since(restored).Round(time.Second)
	t.Logf("work resumed %s after the restore\n%s", took, r.operate(t, "worker", "list").Stdout)
	if took > time.Minute {
		testtier.Timed(t).Errorf("work resumed %s after the restore, want within a minute", took)
	}
	r.awaitHealthy(t)

	// One host is rebuilt without a restore.
	d := r.driver(t, streams[0])
	r.rebuild(t, r.host(t, d.Driver.WorkerName))
	r.awaitStreams(t, streams, append(lost, api.WorkerView{ID: d.Driver.Worker}))
	r.awaitHealthy(t)

	// One host loses only its work directory, so its worker keeps its ID.
	h := r.host(t, r.driver(t, streams[0]).Driver.WorkerName)
	h.PowerOff(t)
	e2e.RunTool(t, "", "ip", "-n", h.Space, "link", "set", "eth0", "up")
	h.shell(t, "root", "rm -r /var/lib/hearth-work")
	r.guide.Run(t, h.as("root"), guideShell, "hearth cluster install")
	r.awaitStreams(t, streams, nil)
	r.awaitHealthy(t)
}

// Runs the commands of the guide, for the leader's host.
func TestSparkDeployment_RemoveHost(t *testing.T) {
	testtier.Long(t)
	forEachSpark(t, removeLeadersHost)
}

func removeLeadersHost(t *testing.T, _ e2e.SparkInstall) {
	r, streams := newStreamRig(t)
	before := r.status(t)
	i := slices.IndexFunc(before.Masters, func(m api.MasterView) bool { return m.ID == before.Staleness.Leader })
	removed := r.host(t, before.Masters[i].Name)
	script := strings.ReplaceAll(e2e.RunbookStep(t, "hosts", "## Remove a host"), "10.0.0.4", removed.Addr)
	wantMatches(t, r.guide.Run(t, r.client.as(rigOperator), "", script), "What is left to do")
	r.awaitStreams(t, streams, slices.DeleteFunc(before.Workers, func(w api.WorkerView) bool { return w.Name != removed.name }))

	viaRemoved := "hearth status --masters " + removed.Addr + ":7070"
	wantMatches(t, r.client.shell(t, rigOperator, viaRemoved), "next failure of a master costs the quorum")
	wantMatches(t, r.client.shell(t, rigOperator, "curl -sk -o /dev/null -w '%{redirect_url}' https://"+removed.Addr+":8080/jobs"),
		`^https://10\.0\.0\.\d:8080/jobs$`)

	r.hosts = r.others(removed)
	r.install(t, installStep, "root", r.hosts...)
	r.step(t, "3. Log in")
	// The new login does not apply to that address, so the command must name its files.
	viaRemoved += " --tls-ca-file .config/hearth/login/ca.pem --token-file .config/hearth/login/token --timeout 5s"
	wantMatches(t, r.client.shell(t, rigOperator, "! "+viaRemoved+" 2>&1"), "certificate revoked")
	removed.PowerOff(t)
	r.awaitHealthy(t)
	r.awaitStreams(t, streams, nil)
}

// Only the rejection of its certificate tells a host without a master that it was removed.
func TestSparkDeployment_InstallOnRemovedWorker(t *testing.T) {
	testtier.Long(t)
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newFourHostRig(t, s)
		r.hostsStep(t, "Remove a host")
		r.install(t, installStep, "root", r.hosts...)
		for _, h := range r.hosts {
			r.await(t, h.name+" has loaded the revocations", func() string {
				return r.client.shell(t, "root", "cd /etc/hearth/worker-tls; "+
					"curl -sk --cert cert.pem --key key.pem https://"+h.Addr+":8080/healthz || true")
			})
		}
		r.await(t, "the worker has lost its session", func() string {
			return r.client.shell(t, "root", "curl -skf https://"+r.client.Addr+":8081/readyz || true")
		})
		wantMatches(t, r.client.shell(t, "root", r.prelude+"; ! hearth cluster install 2>&1"),
			`reject this host's certificate.*was removed, run kill \d+`)
	})
}
