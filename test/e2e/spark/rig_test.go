//go:build e2e && spark

package spark

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/test/e2e"
)

// Unix users of the rig's client host. Their certificates and tokens have the suffixes "-cert" and
// "-token", so that the owner of an application shows which credential the cluster used.
const (
	rigOperator  = "admin"
	rigSubmitter = "ann"
)

const packagedMasterDir = "/var/lib/hearth-master"

// rigOptions describes a deployment. The zero value has IPv4, no security and no Spark.
type rigOptions struct {
	security  security
	addresses addresses
	installs  []e2e.SparkInstall // the workers offer all; the client uses the first
	// smallWorkers offer 4 cores and 4 GiB, for a test that fills them.
	smallWorkers bool
	// largeFirstWorker gives the first worker twice the cores and the shuffle service.
	largeFirstWorker bool
}

// rig is a deployment like that of docs/operators/install.md: three hosts that each run a master and a
// worker under the package's users, and a client host. It needs root and does not modify the machine.
type rig struct {
	rigOptions
	hosts  []*rigHost
	client *rigHost
	// shared is a directory that all users can write. It has this path on all hosts and in the test.
	shared string
}

// newRig starts a cluster and waits until it is healthy. It has policy=fair and workers of production size.
func newRig(t *testing.T, o rigOptions) *rig {
	t.Helper()
	r := newRigHosts(t, o)
	if r.security != noSecurity {
		r.issueCertificates(t)
	}
	for _, h := range r.hosts {
		r.configure(t, h)
		h.startMaster(t)
		h.startWorker(t)
	}
	if r.security == requiredTokens {
		r.copyOperatorToken(t, packagedMasterDir, "tls/token")
	}
	r.awaitHealthy(t)
	if r.security != noSecurity {
		// With optional tokens, only Spark's REST API needs this one.
		r.operate(t, "operator", "token", "create", "--role", "submitter", "--user", rigSubmitter+"-token", "--out", "token")
		r.client.shell(t, "root", fmt.Sprintf("install -m 600 -o %s /home/%s/token ~%[1]s", rigSubmitter, rigOperator))
	}
	return r
}

// newRigHosts creates the hosts and installs the package, but configures and starts nothing.
func newRigHosts(t *testing.T, o rigOptions) *rig {
	t.Helper()
	spaces := e2e.NewNamespaces(t)
	hub := spaces.Prefix + "hub"
	shared, err := os.MkdirTemp("/srv", "hearth-shared-") // jobs do not see the host's /tmp
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(shared) })
	if err := os.Chmod(shared, 0o777); err != nil {
		t.Fatal(err)
	}
	if o.addresses == behindNAT {
		// The bridge must leave NAT to the router, which can return a packet to its sender.
		e2e.RunTool(t, "", "ip", "netns", "exec", hub, "sh", "-ec",
			"cd /proc/sys/net; echo 1 >ipv4/ip_forward; [ ! -d bridge ] || echo 0 >bridge/bridge-nf-call-iptables")
	}
	var all []*rigHost
	var names string
	for n, space := range append(spaces.Masters, spaces.AddHost(t, hub, 4)) {
		h := &rigHost{NetnsHost: space, name: []string{"host1", "host2", "host3", "client"}[n], hub: hub, cable: fmt.Sprint("m", n+1)}
		h.address(t, o.addresses, n+1)
		h.boot(t, o.installs)
		all, names = append(all, h), names+h.Addr+" "+h.public+" "+h.name+"\n"
	}
	if o.addresses == hostNames {
		for _, h := range all {
			own := names
			if h.bindsWildcard() { // as Debian's installer writes it
				own = strings.Replace(names, h.Addr, "127.0.1.1", 1)
			}
			h.write(t, "/etc/hosts", "127.0.0.1 localhost\n"+own)
		}
	}
	r := &rig{rigOptions: o, hosts: all[:3], client: all[3], shared: shared}
	t.Cleanup(func() {
		if t.Failed() {
			r.dumpWork(t)
		}
	})
	r.client.shell(t, "root", fmt.Sprintf(
		"for user in %s %s; do groupadd -f $user; useradd -m -g $user -K HOME_MODE=0700 $user; done",
		rigOperator, rigSubmitter))
	return r
}

// dumpWork prints the end of the stderr of all executors and cluster-mode drivers.
func (r *rig) dumpWork(t *testing.T) {
	t.Helper()
	for _, h := range r.hosts {
		logs, _ := filepath.Glob(h.path("/var/lib/hearth-work/*/*/stderr")) // the pattern is valid
		for _, path := range logs {
			data, _ := os.ReadFile(path) // a job may have replaced it
			text := e2e.StackFrames.ReplaceAllString(string(data), "")
			t.Logf("=== %s:%s\n%s", h.name, strings.TrimPrefix(path, h.path("")), text[max(0, len(text)-4000):])
		}
	}
}

// issueCertificates gives every daemon and user a certificate, and the hosts Spark's secret.
func (r *rig) issueCertificates(t *testing.T) {
	t.Helper()
	script := "cd " + r.shared + "; hearth operator ca init ca --cluster rig\n"
	for _, h := range r.hosts {
		script += fmt.Sprintf("hearth operator ca issue master/%s-master --san %s --san %s\n"+
			"hearth operator ca issue worker/%[1]s-worker --san %[2]s\n", h.name, h.public, mastersName)
	}
	r.client.shell(t, "root", script+fmt.Sprintf(`for user in %s %s; do
		hearth operator ca issue client/$user-cert --out /home/$user/tls
		chown -R $user: /home/$user/tls
	done; rm -r ca`, rigOperator, rigSubmitter))
	for _, h := range r.hosts {
		h.shell(t, "root", fmt.Sprintf(`cd /etc/hearth
			mv %[1]s-master master-tls && chown -R hearth-master: master-tls
			mv %[1]s-worker worker-tls
			echo %[2]s | install -m 640 -g hearth /dev/stdin spark-secret`, filepath.Join(r.shared, h.name), e2e.SparkSecret))
		if r.security == requiredTokens {
			h.shell(t, "root", "cd /etc/hearth && chown hearth-master: spark-secret && chmod 600 spark-secret")
		}
	}
}

// bindsWildcard reports whether the host's daemons listen on all interfaces, except with plain IPv4.
// Both forms are common, so the first host differs from the others.
func (h *rigHost) bindsWildcard() bool { return h.name != "host1" }

// configure writes the configuration files of a host's daemons.
func (r *rig) configure(t testing.TB, h *rigHost) {
	t.Helper()
	var join, homes []string
	for _, other := range r.hosts {
		join = append(join, fmt.Sprintf("%q", other.public))
	}
	for _, s := range r.installs {
		homes = append(homes, fmt.Sprintf("%q", rigSparkHome(s)))
	}
	for _, role := range []string{"master", "worker"} {
		blocks := map[string][]string{"gossip": {"join = [" + strings.Join(join, ", ") + "]"}}
		set := func(block, format string, args ...any) {
			blocks[block] = append(blocks[block], fmt.Sprintf(format, args...))
		}
		switch {
		case h.bindsWildcard() && r.addresses == ipv6:
			set("network", "bind = \"::\"\nadvertise = %q", h.public)
		case h.bindsWildcard() && r.addresses != ipv4:
			set("network", "bind = \"0.0.0.0\"\nadvertise = %q", h.public)
		case r.addresses == behindNAT:
			set("network", "bind = %q\nadvertise = %q", h.private, h.public)
		default:
			set("network", "bind = %q", h.public)
		}
		if r.security == noSecurity {
			set("network", "allow_insecure = true")
		} else {
			set("tls", `dir = "/etc/hearth/%s-tls"`, role)
		}
		if r.security != noSecurity && (role == "master" || r.security != requiredTokens) {
			set("spark", `secret_file = "/etc/hearth/spark-secret"`)
		}
		if role == "worker" {
			cores, memory := e2e.ProductionCores, e2e.ProductionMemory
			if r.smallWorkers {
				cores, memory = 4, "4g"
			}
			if r.largeFirstWorker && h == r.hosts[0] {
				cores *= 2
				set("spark", "shuffle_service = true")
			}
			set("worker", "cores = %d\nmemory = %q\nlabels = { host = %q }", cores, memory, h.name)
			set("worker", `work_dir = "/var/lib/hearth-work"`)
			set("worker", "sandbox = true")
			set("spark", "homes = [%s]", strings.Join(homes, ", "))
			if e2e.PrebuiltCaches() == "" { // a class cache takes a minute
				set("spark", "class_sharing = false")
			}
		} else {
			set("raft", "bootstrap_expect = 3")
			set("cluster", `policy = "fair"`)
			set("spark", "rest_port = 6066")
			if r.security == requiredTokens {
				set("access", `tokens = "required"`)
			}
		}
		var text string
		for name, lines := range blocks {
			text += name + " {\n" + strings.Join(lines, "\n") + "\n}\n"
		}
		h.write(t, "/etc/hearth/"+role+".hcl", text)
	}
}

// copyOperatorToken waits for the first leader's token in a master's data directory, and copies it
// below the operator's home directory.
func (r *rig) copyOperatorToken(t testing.TB, dataDir, name string) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, "the first leader writes an operator token", func() string {
		for _, h := range r.hosts {
			if token, err := os.ReadFile(h.path(dataDir + "/operator.token")); err == nil {
				r.client.shell(t, rigOperator, fmt.Sprintf("umask 077; echo %q >%s", strings.TrimSpace(string(token)), name))
				return ""
			}
		}
		return "no host has one"
	})
}

// addrs joins the public addresses of hosts, each with the port.
func addrs(hosts []*rigHost, port string) string {
	var out []string
	for _, h := range hosts {
		out = append(out, net.JoinHostPort(h.public, port))
	}
	return strings.Join(out, ",")
}

// SparkURL returns the master URL that lists all masters.
func (r *rig) sparkURL() string { return "spark://" + addrs(r.hosts, "7077") }

// others returns the hosts with daemons, except one.
func (r *rig) others(but *rigHost) []*rigHost {
	return slices.DeleteFunc(slices.Clone(r.hosts), func(h *rigHost) bool { return h == but })
}

// host returns the host of a master or a worker, by the daemon's name.
func (r *rig) host(t testing.TB, name string) *rigHost {
	t.Helper()
	i := slices.IndexFunc(r.hosts, func(h *rigHost) bool { return h.name == name })
	if i < 0 {
		t.Fatalf("no host is named %q", name)
	}
	return r.hosts[i]
}

// login returns the prefix that runs a command on the client host, with a user's credentials.
func (r *rig) login(user string) []string {
	argv := append(r.client.as(user), config.EnvMasters+"="+addrs(r.hosts, "7070"))
	if r.security != noSecurity {
		argv = append(argv, config.EnvTLSDir+"=/home/"+user+"/tls")
	}
	if r.security == requiredTokens && user == rigSubmitter {
		argv = append(argv, config.EnvTokenFile+"=/home/"+user+"/token")
	}
	return argv
}

// start starts a command, such as hearth or curl, on the client host as the submitter.
func (r *rig) start(t testing.TB, argv ...string) *e2e.LoggedProcess {
	t.Helper()
	return e2e.StartLogged(t, argv[0], nil, append(r.login(rigSubmitter), argv...)...)
}

// hearth runs the CLI on the client host.
func (r *rig) hearth(t testing.TB, user string, args ...string) e2e.Result {
	t.Helper()
	res := e2e.StartIn(t, "", slices.Concat(r.login(user), []string{"hearth"}, args)...).Wait(t)
	res.Args = args
	return res
}

// operate runs a CLI command as the operator. It must succeed.
func (r *rig) operate(t testing.TB, args ...string) e2e.Result {
	t.Helper()
	return r.hearth(t, rigOperator, args...).WantCode(t, 0)
}

// await is Eventually with slower polls, because each one starts a process.
func (r *rig) await(t testing.TB, what string, missing func() string) time.Duration {
	t.Helper()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	return e2e.Eventually(t, e2e.CommandTimeout, what, func() string {
		why := missing()
		if why != "" {
			<-tick.C
		}
		return why
	})
}

// awaitStatus polls hearth status until missing returns "".
func (r *rig) awaitStatus(t testing.TB, what string, missing func(api.ClusterView) string) (v api.ClusterView) {
	t.Helper()
	r.await(t, what, func() string {
		v = api.ClusterView{}
		if res := r.hearth(t, rigOperator, "status", "-o", "json"); json.Unmarshal([]byte(res.Stdout), &v) != nil {
			return fmt.Sprintf("hearth status: code %d: %s", res.Code, res.Stderr)
		}
		return missing(v)
	})
	return v
}

// AwaitHealthy waits for three healthy voters and three ALIVE workers.
func (r *rig) awaitHealthy(t testing.TB) {
	t.Helper()
	r.awaitStatus(t, "the cluster is healthy", func(v api.ClusterView) string {
		masters := slices.DeleteFunc(v.Masters, func(m api.MasterView) bool { return !m.Voter || !m.Healthy || m.Name == "" })
		workers := slices.DeleteFunc(v.Workers, func(w api.WorkerView) bool { return w.State != model.WorkerAlive })
		if len(masters) != len(r.hosts) || len(workers) != len(r.hosts) {
			return fmt.Sprintf("%d healthy masters and %d ALIVE workers", len(masters), len(workers))
		}
		return ""
	})
}

// leader waits until a running master leads, and returns its host.
func (r *rig) leader(t testing.TB) (leader *rigHost) {
	t.Helper()
	r.awaitStatus(t, "a running master leads", func(v api.ClusterView) string {
		for _, m := range v.Masters {
			if m.ID == v.Staleness.Leader && r.host(t, m.Name).master.Running() {
				leader = r.host(t, m.Name)
				return ""
			}
		}
		return fmt.Sprintf("%+v", v.Staleness)
	})
	return leader
}

// AwaitWorker waits until a host's worker has the given state.
func (r *rig) awaitWorker(t testing.TB, h *rigHost, state model.WorkerState) {
	t.Helper()
	r.await(t, fmt.Sprintf("the worker on %s is %s", h.name, state), func() string {
		var list struct{ Workers []api.WorkerView }
		r.operate(t, "worker", "list", "-o", "json").Decode(t, &list)
		if !slices.ContainsFunc(list.Workers, func(w api.WorkerView) bool { return w.Name == h.name && w.State == state }) {
			return fmt.Sprintf("%+v", list.Workers)
		}
		return ""
	})
}

// drain drains a host's worker without waiting.
func (r *rig) drain(t testing.TB, h *rigHost) {
	t.Helper()
	r.operate(t, "worker", "drain", h.name)
}

// appRecords lists all applications without their cluster-mode drivers, which the CLI does not do.
func appRecords(t testing.TB, c *client.Client) api.JobsResponse {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), e2e.CommandTimeout)
	defer cancel()
	var list api.JobsResponse
	err := c.ReadCurrent(ctx, func() (err error) {
		list, err = e2e.AppRecords(ctx, c, api.JobsRequest{All: true})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// listJobs runs hearth job list with the given flags.
func listJobs(t testing.TB, c *e2e.Cluster, flags ...string) []api.JobView {
	t.Helper()
	var list api.JobsResponse
	c.Run(t, append([]string{"job", "list", "-o", "json"}, flags...)...).WantCode(t, 0).Decode(t, &list)
	return list.Jobs
}

// jobs lists all jobs, including terminated ones, without their executors.
func (r *rig) jobs(t testing.TB) []api.JobView {
	t.Helper()
	var list api.JobsResponse
	r.operate(t, "job", "list", "--all", "--limit", "0", "-o", "json").Decode(t, &list)
	return list.Jobs
}

// describe reads one job with its executors.
func (r *rig) describe(t testing.TB, app model.JobID) (v api.JobView) {
	t.Helper()
	r.operate(t, "job", "show", string(app), "-o", "json").Decode(t, &v)
	return v
}

// driver reads a cluster-mode driver with its attempts. The flags are those of hearth job show.
func (r *rig) driver(t testing.TB, id string, flags ...string) api.JobView {
	t.Helper()
	var job api.JobView
	r.operate(t, append([]string{"job", "show", id, "-o", "json"}, flags...)...).Decode(t, &job)
	if job.Driver == nil {
		t.Fatalf("%s has no driver in cluster mode", id)
	}
	return job
}

// rigSparkHome is where every host has a Spark release.
func rigSparkHome(s e2e.SparkInstall) string { return "/opt/spark-" + s.Version }

// spark returns the first installation, whose programs then run on the client host as the submitter.
// Pass them SparkConf.
func (r *rig) spark() e2e.SparkInstall {
	s := r.installs[0]
	return e2e.SparkInstall{Version: s.Version, Home: rigSparkHome(s), Wrapper: r.login(rigSubmitter), Shared: r.shared}
}

// SparkConf returns the properties that the docs prescribe for the rig's security, plus more.
func (r *rig) sparkConf(t testing.TB, more e2e.SparkConf) e2e.SparkConf {
	t.Helper()
	if r.security == requiredTokens {
		return r.ownSparkConf(t, more)
	}
	conf := e2e.SparkConf{}
	if r.security != noSecurity {
		conf = e2e.SparkAuthenticated(e2e.SparkConf{"spark.network.crypto.enabled": "true"})
	}
	maps.Copy(conf, more)
	return conf
}

// ownSparkConf returns the properties of the submitter's token, plus more.
func (r *rig) ownSparkConf(t testing.TB, more e2e.SparkConf) e2e.SparkConf {
	t.Helper()
	home := "/home/" + rigSubmitter
	r.hearth(t, rigSubmitter, "spark", "properties", "--token-file", home+"/token", "--out", home+"/spark.conf").WantCode(t, 0)
	conf := e2e.ReadSparkConf(t, r.client.path(home+"/spark.conf"), more)

	// Tests also use the properties on other hosts, and under other accounts.
	const options = "spark.driver.defaultJavaOptions"
	jar := home + "/spark.conf" + jvm.AgentJarName
	if strings.Contains(conf[options], jar) {
		shared := e2e.CopyInto(t, r.spark().TempDir(t), r.client.path(jar))
		conf[options] = strings.Replace(conf[options], jar, shared, 1)
	}
	return conf
}

func (r *rig) submitterToken(t testing.TB) string {
	t.Helper()
	return e2e.ReadToken(t, r.client.path("/home/"+rigSubmitter+"/token")).Reveal()
}

// TempDir returns a new directory in the shared one.
func (r *rig) tempDir(t testing.TB) string {
	t.Helper()
	return e2e.SparkInstall{Shared: r.shared}.TempDir(t)
}

// share copies a file to the shared directory and returns the copy's path.
func (r *rig) share(t testing.TB, path string) string {
	t.Helper()
	return e2e.CopyInto(t, r.shared, path)
}
