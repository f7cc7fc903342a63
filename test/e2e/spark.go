//go:build e2e && spark

package e2e

import (
	"cmp"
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
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// QuickJIT nearly halves the CPU time of short-lived JVMs, and leaves their heaps as in production.
const QuickJIT = "-XX:TieredStopAtLevel=1"

// QuickJVM saves a little more with another collector, which also keeps a heap from borrowing.
const QuickJVM = QuickJIT + " -XX:+UseSerialGC"

// ShuffleResult is the value of shuffle() in driver.py.
const ShuffleResult = "[[0,166833],[1,166167],[2,166500]]"

// SparkInstall is a Spark release, and where its programs run.
type SparkInstall struct {
	Version string
	Home    string
	Host    string   // the address that drivers advertise; Spark chooses if it is empty
	Shared  string   // if programs run as another user, a directory that this user can reach
	Wrapper []string // a command prefix, such as ip netns exec
	Env     []string // extra environment variables
}

// SparkConf holds Spark properties. An empty value removes a default of the harness.
type SparkConf map[string]string

// NoExecutors asks for more memory than any worker has, which saves starting a JVM.
func NoExecutors() SparkConf { return SparkConf{"spark.executor.memory": "1t"} }

// What a worker offers unless a test needs a small one.
const (
	ProductionCores  = 32
	ProductionMemory = "128g"
)

// NewSparkCluster starts a cluster whose workers have the given installations. As after `hearth cluster install`, it
// has policy=fair. Its workers are of production size unless s has cores. Use RestartWith to give a daemon more flags.
func NewSparkCluster(t *testing.T, s Size, installs ...SparkInstall) *Cluster {
	t.Helper()
	for _, install := range installs {
		s.sparkHomes = append(s.sparkHomes, install.Home)
	}
	if s.Cores == 0 {
		s.Cores, s.Memory = ProductionCores, cmp.Or(s.Memory, ProductionMemory)
	}
	c := NewCluster(t, s)
	c.Run(t, "settings", "set", "policy=fair").WantCode(t, 0)
	return c
}

// SparkURL returns the master URL that lists the given masters.
func SparkURL(masters ...*Node) string {
	var addrs []string
	for _, m := range masters {
		addrs = append(addrs, m.Spark)
	}
	return "spark://" + strings.Join(addrs, ",")
}

// SparkTestdata returns the absolute path of a file in testdata/spark.
func SparkTestdata(t testing.TB, name string) string {
	t.Helper()
	return RepoPath("test/e2e/testdata/spark/" + name)
}

// TempDir returns a new directory that Spark's programs can write.
func (s SparkInstall) TempDir(t testing.TB) string {
	t.Helper()
	if s.Shared == "" {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(s.Shared, "")
	if err == nil {
		err = os.Chmod(dir, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// CopyInto makes a copy of a file that all users can read, and returns its path.
func CopyInto(t testing.TB, dir, path string) string {
	t.Helper()
	to := filepath.Join(dir, filepath.Base(path))
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(to, data, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// namesSize reports whether the properties say anything about the size or the number of executors.
func (conf SparkConf) namesSize() bool {
	for _, name := range []string{"spark.cores.max", "spark.executor.cores", "spark.executor.memory", "spark.dynamicAllocation.enabled"} {
		if _, set := conf[name]; set {
			return true
		}
	}
	return false
}

// writeConf fills a SPARK_CONF_DIR. By default an application has no UI, and one executor of the size that Hearth
// chooses. Without a total it would start a JVM for every four cores of the cluster. A test that names a size
// usually counts executors, so it gets small ones for what it leaves out.
func (s SparkInstall) writeConf(t testing.TB, dir string, conf SparkConf) {
	t.Helper()
	all := SparkConf{
		"spark.cores.max":                   "4",
		"spark.executor.defaultJavaOptions": QuickJIT,
		"spark.driver.defaultJavaOptions":   QuickJVM,
		"spark.sql.shuffle.partitions":      "2",
		"spark.ui.enabled":                  "false",
	}
	if conf.namesSize() {
		maps.Copy(all, SparkConf{
			"spark.cores.max":                   "1",
			"spark.executor.cores":              "1",
			"spark.executor.memory":             "512m",
			"spark.executor.defaultJavaOptions": QuickJVM,
		})
	}
	maps.Copy(all, conf)
	var text strings.Builder
	for key, value := range all {
		if value != "" {
			fmt.Fprintln(&text, key, value)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "spark-defaults.conf"), []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	CopyInto(t, dir, SparkTestdata(t, "log4j2.properties"))
}

// Start runs a program such as spark-submit in a temporary directory. Test cleanup kills it.
func (s SparkInstall) Start(t testing.TB, conf SparkConf, program string, args ...string) *LoggedProcess {
	t.Helper()
	dir := s.TempDir(t)
	s.writeConf(t, dir, conf)
	env := []string{"SPARK_HOME=" + s.Home, "SPARK_CONF_DIR=" + dir, "SPARK_LOCAL_DIRS=" + dir, "SPARK_LAUNCHER_OPTS=" + QuickJVM}
	if s.Host != "" {
		env = append(env, "SPARK_LOCAL_IP="+s.Host)
	}
	return StartLogged(t, program, append(env, s.Env...), slices.Concat(s.Wrapper, []string{filepath.Join(s.Home, "bin", program)}, args)...)
}

// SparkDriver is a PySpark driver that runs snippets of Python; see testdata/spark/driver.py. A JVM
// costs about ten CPU-seconds, so prefer a new SparkContext to a new driver.
type SparkDriver struct {
	*LoggedProcess
	install   SparkInstall
	App       model.JobID // of the latest SparkContext
	conn      net.Conn
	responses *json.Decoder
}

// StartDriver runs spark-submit with extra arguments and waits for the application to register.
func (s SparkInstall) StartDriver(t testing.TB, url string, conf SparkConf, args ...string) *SparkDriver {
	t.Helper()
	d := s.StartIdleDriver(t, conf, append([]string{"--master", url}, args...)...)
	d.StartContext(t, url, nil)
	return d
}

// StartIdleDriver is StartDriver without a SparkContext.
func (s SparkInstall) StartIdleDriver(t testing.TB, conf SparkConf, args ...string) *SparkDriver {
	t.Helper()
	return s.StartSnippets(t, func(script ...string) *LoggedProcess {
		return s.Start(t, conf, "spark-submit", append(args, script...)...)
	})
}

// StartSnippets calls start with driver.py and its argument, and waits until that script connects.
func (s SparkInstall) StartSnippets(t testing.TB, start func(script ...string) *LoggedProcess) *SparkDriver {
	t.Helper()
	// t.TempDir can exceed the length limit of socket paths.
	dir, err := os.MkdirTemp(s.Shared, "hearth-spark-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	addr := &net.UnixAddr{Net: "unix", Name: filepath.Join(dir, "socket")}
	listener, err := net.ListenUnix(addr.Net, addr)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if s.Shared != "" {
		RunTool(t, "", "chmod", "-R", "a+rwx", dir)
	}
	script := CopyInto(t, s.TempDir(t), SparkTestdata(t, "driver.py"))
	d := &SparkDriver{LoggedProcess: start(script, addr.Name), install: s}
	Eventually(t, SparkWithin, "the driver starts", func() string {
		if !d.Running() {
			t.Fatalf("the driver exited with code %d", d.Cmd.ProcessState.ExitCode())
		}
		listener.SetDeadline(time.Now().Add(time.Second))
		if d.conn, err = listener.Accept(); err != nil {
			return err.Error()
		}
		return ""
	})
	t.Cleanup(func() { d.conn.Close() })
	d.responses = json.NewDecoder(d.conn)
	return d
}

// StartContext creates a SparkContext with conf on top of the driver's own. The previous one must
// have been stopped.
func (d *SparkDriver) StartContext(t testing.TB, url string, conf SparkConf) {
	t.Helper()
	d.Decode(t, StartSnippet(url, conf), &d.App)
}

// StartSnippet returns the Python code that starts a SparkContext in a SparkDriver.
func StartSnippet(url string, conf SparkConf) string {
	var settings strings.Builder
	for key, value := range conf {
		fmt.Fprintf(&settings, "%q: %q, ", key, value)
	}
	return fmt.Sprintf("start(%q, {%s})", url, settings.String())
}

// Send starts a snippet. Call receive before sending the next one.
func (d *SparkDriver) Send(t testing.TB, code string) {
	t.Helper()
	if err := json.NewEncoder(d.conn).Encode(code); err != nil {
		t.Fatalf("send a snippet: %v", err)
	}
}

// Receive waits for a snippet. It returns the value of the last expression as compact JSON, or the
// traceback of an exception.
func (d *SparkDriver) Receive(t testing.TB) (value, traceback string) {
	t.Helper()
	var response struct {
		Value json.RawMessage
		Error string
	}
	d.conn.SetReadDeadline(time.Now().Add(SparkWithin))
	if err := d.responses.Decode(&response); err != nil {
		t.Fatalf("wait for a snippet: %v", err)
	}
	return string(response.Value), response.Error
}

// Eval runs a snippet that must succeed, and returns its value as compact JSON.
func (d *SparkDriver) Eval(t testing.TB, code string) string {
	t.Helper()
	d.Send(t, code)
	value, traceback := d.Receive(t)
	if traceback != "" {
		t.Fatalf("%s\n%s", code, Clip(StackFrames.ReplaceAllString(traceback, "")))
	}
	return value
}

// Want compares the value of a snippet with compact JSON.
func (d *SparkDriver) Want(t testing.TB, code, want string) {
	t.Helper()
	if got := d.Eval(t, code); got != want {
		t.Fatalf("%s: got %s, want %s", code, got, want)
	}
}

// Decode evaluates code and parses its result as JSON.
func (d *SparkDriver) Decode(t testing.TB, code string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(d.Eval(t, code)), into); err != nil {
		t.Fatalf("%s: %v", code, err)
	}
}

// AwaitExecutors waits until exactly count executors are registered with the driver, and returns
// their IDs.
func (d *SparkDriver) AwaitExecutors(t testing.TB, count int) []int {
	t.Helper()
	var ids []int
	Eventually(t, SparkWithin, fmt.Sprintf("%d executors registered with the driver", count), func() string {
		if d.Decode(t, "executors()", &ids); len(ids) != count {
			return fmt.Sprint("it has ", ids)
		}
		return ""
	})
	return ids
}

// During is survives, and also checks that the driver lost no task or executor.
func (d *SparkDriver) During(t testing.TB, fault func()) {
	t.Helper()
	offset := len(d.Log(t))
	d.Survives(t, fault)
	if line := LostWork.FindString(d.Log(t)[offset:]); line != "" {
		t.Fatalf("the driver logged: %s", line)
	}
}

// Survives runs a job with a shuffle, calls fault while a reduce task is running, and checks the result.
func (d *SparkDriver) Survives(t testing.TB, fault func()) {
	t.Helper()
	gate := d.install.TempDir(t)
	d.Send(t, fmt.Sprintf("shuffle(%q)", gate))
	Eventually(t, SparkWithin, "a reduce task is running", func() string {
		if _, err := os.Stat(filepath.Join(gate, "reached")); err != nil {
			return err.Error()
		}
		return ""
	})
	fault()
	if err := os.WriteFile(filepath.Join(gate, "open"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, traceback := d.Receive(t); got != ShuffleResult {
		t.Fatalf("got %s, want %s\n%s", got, ShuffleResult, Clip(traceback))
	}
}

// LostWork matches the log lines in which a driver reports a lost task or executor.
var LostWork = regexp.MustCompile(`Lost (task|executor) .*`)

// Finish stops the SparkContext and checks that this is what ends the application.
func (d *SparkDriver) Finish(t testing.TB, c *Cluster) {
	t.Helper()
	d.Eval(t, "sc.stop()")
	c.WantStopped(t, d.App)
}

// WantStopped waits for an application in client mode to end, and checks IsStopped.
func (c *Cluster) WantStopped(t testing.TB, app model.JobID) {
	t.Helper()
	if v := c.AwaitEnded(t, app, SparkWithin); !IsStopped(v) {
		t.Fatalf("%s is %s (%s), want UNKNOWN after its SparkContext has stopped", app, v.State, v.Reason)
	}
}

// IsStopped reports whether an application has ended because it stopped its SparkContext, with an unknown exit code.
func IsStopped(v api.JobView) bool {
	return v.State == model.JobUnknown && strings.HasPrefix(v.Reason, "the SparkContext was stopped")
}

// WantEnded waits for an application to end and checks its state.
func (c *Cluster) WantEnded(t testing.TB, app model.JobID, want model.JobState) api.JobView {
	t.Helper()
	v := c.AwaitEnded(t, app, SparkWithin)
	if v.State != want {
		t.Fatalf("%s is %s (%s), want %s", app, v.State, v.Reason, want)
	}
	return v
}

// FindSpark returns a release that tools/install-spark.sh has installed.
func FindSpark(t testing.TB, version string) SparkInstall {
	t.Helper()
	home, err := filepath.EvalSymlinks(RepoPath(".cache/spark/" + version + "/pyspark"))
	if err != nil {
		t.Fatalf("%v: run tools/install-spark.sh %s", err, version)
	}
	return SparkInstall{Version: version, Home: home, Host: "127.0.0.1"}
}

// SparkSecret is the content of spark.secret_file. It authenticates only if tokens are optional.
const SparkSecret = "correct-horse-battery-staple"

// SparkAuthenticated returns the settings of spark.authenticate, plus more.
func SparkAuthenticated(more SparkConf) SparkConf {
	conf := SparkConf{"spark.authenticate": "true", "spark.authenticate.secret": SparkSecret}
	maps.Copy(conf, more)
	return conf
}

// SparkConfOf returns the properties that `hearth spark properties` writes for a token, plus more.
func (c *Cluster) SparkConfOf(t *testing.T, tokenFile string, more SparkConf) SparkConf {
	t.Helper()
	path := filepath.Join(t.TempDir(), "spark.conf")
	c.As(t, tokenFile, "spark", "properties", "--out", path).WantCode(t, 0)
	return ReadSparkConf(t, path, more)
}

// ReadSparkConf returns the properties in a file, plus more.
func ReadSparkConf(t testing.TB, path string, more SparkConf) SparkConf {
	t.Helper()
	conf, err := sparkconf.Parse([]byte(ReadText(t, path)))
	if err != nil {
		t.Fatal(err)
	}
	if more["spark.cores.max"] != "" { // the test counts executors, so the file's default must not release them
		conf["spark.dynamicAllocation.enabled"] = "false"
	}
	maps.Copy(conf, more)
	return conf
}
