//go:build e2e && spark

package spark

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// Command lines are public on their host, so arguments have a canary of their own.
const (
	canary      = "canary-0451"
	argCanary   = canary + "-argument"
	inputCanary = canary + "-input"
)

// makeInputs creates the files that inputFlags names and inputs.py reads. large.conf is too large for a spec.
const makeInputs = `echo ` + inputCanary + ` >creds.conf; echo 'SECRET = "` + inputCanary + `"' >helper.py
	{ cat creds.conf; head -c 2M /dev/zero; } >large.conf; tar -czf env.tgz creds.conf; cp env.tgz plain.tgz
	python3 -m zipfile -c lib.jar creds.conf; cp lib.jar 'my lib.jar'
`

const inputFlags = ` --files creds.conf,large.conf --py-files helper.py --jars 'lib.jar,my lib.jar' --archives 'env.tgz#env,plain.tgz' ` +
	`--total-executor-cores 1 -c ` + idleTimeout + `=1h `

// idleTimeout is raised, because the executors must keep listening for as long as the attacks take.
const idleTimeout = "spark.dynamicAllocation.executorIdleTimeout"

// inputStreams are the names of those files on a driver's file server, and ways out of its directories.
var inputStreams = []string{
	"/files/creds.conf", "/files/large.conf", "/files/helper.py", "/files/env.tgz", "/files/plain.tgz", "/jars/lib.jar",
	"/artifacts" + traversal, "/classes" + traversal, "/files" + traversal,
}

var traversal = strings.Repeat("/..", 20) + "/etc/passwd"

// accountedPorts lists, for each kind of process, how its listening sockets respond to a second user on its
// host. The first pattern that matches a command line applies. Add a port here only together with its row in
// "Access by port" in docs/internals/threat-model.md.
var accountedPorts = []struct{ command, ports string }{
	{`ShuffleService`, "Spark"},
	{`CoarseGrainedExecutorBackend`, "Spark"},
	{`ConnectServer`, "HTTP 403; Spark; Spark; TLS gRPC 16; local gRPC 16"},
	{`spark.driver.Driver|SparkSubmit`, "HTTP 403; Spark; Spark; local wants a secret"}, // Py4J
	{`pyspark\.daemon`, "local wants a secret"},
	{`inputs\.py`, "local silent"}, // accumulators; it serves only the JVM's connection
	{`hearth run`, "TLS gRPC 16"},
}

// exposure is a secured rig on which Ann runs work of every kind, with canaries in all inputs.
type exposure struct {
	*rig
	version    string
	clientMode *e2e.LoggedProcess
	sparkApps  []model.JobID
}

// The test discovers sockets and files, so it also covers those that Hearth or Spark add later.
func TestSparkDeployment_Exposure(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		delete(conf, "spark.ui.enabled")
		conf[idleTimeout] = "1h"
		conf["spark.hearth.driver.require"], conf["spark.executorEnv.HEARTH_REQUIRE"] = "host=host1", "host=host3"
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}, largeFirstWorker: true}).withConnect(t, conf)
		x := &exposure{rig: r, version: s.Version}
		x.hosts[0].shell(t, "root", "useradd -m -U -K HOME_MODE=0700 "+ann) // she has no account on the others
		daemons := map[*rigHost]map[string]string{}
		for _, h := range x.machines() {
			h.shell(t, "root", "touch /etc/before-work")
			daemons[h] = h.listeners(t)
			maps.DeleteFunc(daemons[h], func(_, pid string) bool { return strings.Contains(commandLine(pid), "ShuffleService") })
		}
		x.startWork(t)
		t.Run("files", x.readNewFiles)
		t.Run("command lines", x.readCommandLines)
		t.Run("browser", x.browseSparkUIs)
		t.Run("borrowed UI port", x.borrowUIPort)
		t.Run("sockets", func(t *testing.T) { x.attackSockets(t, daemons) })
	})
}

func (x *exposure) machines() []*rigHost { return append(slices.Clone(x.hosts), x.client) }

func (x *exposure) startWork(t *testing.T) {
	script, ready := x.share(t, e2e.SparkTestdata(t, "inputs.py")), x.tempDir(t)
	// These programs take no care of their own.
	work := func(name string) string {
		return fmt.Sprintf(`'umask 0; echo $DB %s | tee copy ${TMPDIR:-/tmp}/copy; touch %s/task.%s; exec sleep 3600'`, argCanary, ready, name)
	}
	const env, flags = "export DB=" + inputCanary + "\n", " --require host=host1 --env DB "
	start := func(name, command string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, name, nil, append(x.client.as(ann), "bash", "-euc", env+"exec "+command)...)
	}
	x.client.shell(t, ann, env+makeInputs+`
		printf 'spark.db.url %s\nspark.executorEnv.DB %s\nspark.driver.host `+x.client.Addr+`\n' $DB $DB >spark.conf
		hearth spark properties --out spark.conf
		hearth submit --private-dir --file creds.conf --file large.conf`+flags+`-- sh -c `+work("job")+`
		hearth submit --private-dir --service --file creds.conf`+flags+`-- sh -c `+work("service")+`
		hearth submit --private-dir --executors 2 --min-executors 2`+flags+`-- sh -c `+work("gang$HEARTH_EXECUTOR_ID")+`
		hearth submit --deploy-mode cluster --file creds.conf`+flags+`-- sh -c `+work("driver"))
	start("hearth run", "hearth run --file creds.conf"+flags+work("{}")+" ::: run")
	const common = " --properties-file spark.conf" + inputFlags + "-c spark.executorEnv.HEARTH_REQUIRE=host="
	clusterMode := start("cluster mode", "hearth spark submit --follow --env DB"+common+"host2 -c spark.hearth.driver.require=host=host1 "+script+" "+argCanary)
	x.clientMode = start("client mode", x.spark().Home+"/bin/spark-submit"+common+
		"host1 -c spark.shuffle.service.enabled=true --driver-class-path lib.jar --driver-java-options -Dmine "+script+" "+argCanary)
	if !strings.HasPrefix(x.version, "3.") {
		x.connectClient(t, ann).Want(t, `spark.addArtifact("creds.conf", file=True); spark.addArtifact("helper.py", pyfile=True)
spark.addArtifact("lib.jar"); spark.addArtifact("env.tgz#env", archive=True); spark.conf.set("spark.db.url", "`+inputCanary+`")
from pyspark.sql.functions import lit, udf
spark.range(1).select(udf(lambda s: s == __import__("helper").SECRET, "boolean", useArrow=False)(lit("`+inputCanary+`"))).first()[0]`, "true")
	}
	awaitTasks(t, ready, 6)
	clusterMode.AwaitLog(t, "inputs read by app-")
	x.clientMode.AwaitLog(t, "inputs read by app-")
	for _, a := range x.jobs(t) {
		if a.Kind == model.KindSpark && a.Driver == nil {
			x.sparkApps = append(x.sparkApps, a.ID)
		} else if a.Driver != nil {
			x.sparkApps = append(x.sparkApps, a.Apps...)
		}
	}
	slices.Sort(x.sparkApps) // in order of registration
}

// asBob runs a Python script from testdata on a machine: in a job, or in his shell on the client host.
func (x *exposure) asBob(t *testing.T, h *rigHost, script, input string) string {
	t.Helper()
	command := x.python(t, script, input)
	if h != x.client {
		command = "hearth submit --follow --private-dir --require host=" + h.name + " -- " + command
	}
	return x.client.shell(t, bob, command)
}

// python returns the command that runs a script from testdata with a file that holds input.
func (x *exposure) python(t *testing.T, script, input string) string {
	t.Helper()
	file := filepath.Join(x.tempDir(t), "input")
	x.client.write(t, file, input)
	return "python3 " + x.share(t, e2e.SparkTestdata(t, script)) + " " + file
}

// publicFiles matches the new files and directories that others may read. None holds a user's data.
var publicFiles = regexp.MustCompile(`^read (/tmp/hsperfdata_[\w-]+)$`)

// readNewFiles assumes that Bob has learned every path.
func (x *exposure) readNewFiles(t *testing.T) {
	for _, h := range x.hosts {
		// The rig shares other directories with the machine, so only files of workloads' UIDs count there.
		list := h.shell(t, "root", `new() { find "$@" -cnewer /etc/before-work ! -type l -print; }
			new /tmp /home /var/lib/hearth-* -mindepth 1 -ignore_readdir_race
			new /etc /opt /var /run /dev/shm -ignore_readdir_race -path '/var/lib/hearth-*' -prune -o -uid +999`)
		planted := slices.ContainsFunc(strings.Split(list, "\n"), func(path string) bool {
			return filepath.Base(path) == "creds.conf" && strings.Contains(e2e.ReadText(t, h.path(path)), canary)
		})
		if !planted && h != x.hosts[2] { // it has only the notebook's executor
			t.Errorf("the search misses Ann's files on %s:\n%s", h.name, e2e.Clip(list))
		}
		for who, report := range map[string]string{
			"Bob's job": x.asBob(t, h, "trespass.py", list), "a local account": h.shell(t, "daemon", x.python(t, "trespass.py", list)),
		} {
			for line := range strings.Lines(strings.TrimSuffix(report, "done\n")) {
				if line = strings.TrimSpace(line); !publicFiles.MatchString(line) {
					t.Errorf("on %s, %s can %s", h.name, who, line)
				}
			}
		}
	}
}

func (x *exposure) readCommandLines(t *testing.T) {
	var all string
	for _, h := range x.machines() {
		for pid := range strings.FieldsSeq(h.shell(t, "root", "exec pgrep --ns $$ --nslist net")) {
			all += commandLine(pid) + "\n"
		}
	}
	if !strings.Contains(all, argCanary) {
		t.Error("the search misses Ann's processes")
	}
	for _, line := range regexp.MustCompile(`.*(`+inputCanary+`|hearth-spark:|hearthUI).*`).FindAllString(all, -1) {
		t.Errorf("a secret is on the command line %s", line)
	}
}

func commandLine(pid string) string {
	data, _ := os.ReadFile("/proc/" + pid + "/cmdline") // it may have exited
	return strings.ReplaceAll(string(data), "\x00", " ")
}

// listeners returns the PID behind each listening socket, by the address to dial.
func (h *rigHost) listeners(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	row := regexp.MustCompile(`(?m)^(\S+) +\S+ +\d+ +\d+ +(\S+) .*pid=(\d+)`)
	for _, m := range row.FindAllStringSubmatch(h.shell(t, "root", "ss -Hlnp --tcp --udp --unix"), -1) {
		if host, port, err := net.SplitHostPort(m[2]); err == nil {
			if m[2] = h.Addr + ":" + port; net.ParseIP(host).IsLoopback() {
				m[2] = net.ParseIP(host).String() + ":" + port
			}
		}
		found[m[2]] = m[3]
	}
	return found
}

// scanResult is what scan.py reports for one socket.
type scanResult struct{ Protocol, Text string }

// scan passes the input of scan.py to run, and parses the output.
func scan(t *testing.T, addresses, silent []string, run func(input string) string) (results map[string]scanResult) {
	t.Helper()
	plan, _ := json.Marshal(map[string][]string{ // strings always encode
		"addresses": append([]string{}, addresses...), "silent": append([]string{}, silent...), "streams": inputStreams,
	})
	if err := json.Unmarshal([]byte(run(string(plan))), &results); err != nil {
		t.Fatal(err)
	}
	return results
}

// leaked reports whether a response has a canary, or a StreamResponse, whose file may be compressed.
func (r scanResult) leaked() bool {
	return strings.Contains(r.Text, canary) || regexp.MustCompile("\x07\x00\x00\x00(?s:.)/").MatchString(r.Text)
}

// attackSockets leaves the sockets of the daemons to TestSparkDeployment_Isolation.
func (x *exposure) attackSockets(t *testing.T, daemons map[*rigHost]map[string]string) {
	seen, leaks := map[string]bool{}, map[string]bool{}
	for i, h := range x.machines() {
		sockets := h.listeners(t)
		maps.DeleteFunc(sockets, func(address, pid string) bool { return daemons[h][address] == pid })
		all := slices.Sorted(maps.Keys(sockets))
		public := slices.DeleteFunc(slices.Clone(all), func(address string) bool { return !strings.HasPrefix(address, h.Addr+":") })
		silent := slices.DeleteFunc(slices.Clone(all), func(address string) bool {
			_, ports := accountFor(sockets[address])
			return ports != "local silent"
		})
		second := scan(t, all, silent, func(plan string) string { return x.asBob(t, h, "scan.py", plan) })
		stranger := scan(t, public, nil, func(plan string) string { return x.hosts[(i+1)%3].shell(t, "daemon", x.python(t, "scan.py", plan)) })

		ports := map[string][]string{} // by PID
		for address, pid := range sockets {
			port := second[address].Protocol
			if !slices.Contains(public, address) {
				port = "local " + port
			} else if got := stranger[address].Protocol; got != port {
				t.Errorf("%s is %q for a stranger and %q for Bob", address, got, port)
			}
			if ports[pid] = append(ports[pid], port); second[address].leaked() || stranger[address].leaked() {
				leaks[h.name+" "+port] = true
			}
			if strings.Contains(second[address].Text, "root:") {
				t.Errorf("%s serves files outside its directories", address)
			}
		}
		for pid, list := range ports {
			command, want := accountFor(pid)
			if got := strings.Join(slices.Sorted(slices.Values(list)), "; "); got != want {
				t.Errorf("got the ports %q, but %q are accounted for: %s", got, want, command)
			}
			seen[command] = true
		}
	}
	for _, row := range accountedPorts {
		if !seen[row.command] && (row.command != "ConnectServer" || !strings.HasPrefix(x.version, "3.")) {
			t.Errorf("no listening process matches %s", row.command)
		}
	}
	if len(leaks) > 0 {
		t.Errorf("these ports give away Ann's inputs: %v", leaks)
	}
}

// accountFor returns a process's row of accountedPorts, or else its command line and no ports.
func accountFor(pid string) (command, ports string) {
	command = commandLine(pid)
	for _, row := range accountedPorts {
		if regexp.MustCompile(row.command).MatchString(command) {
			return row.command, row.ports
		}
	}
	return command, ""
}
