//go:build e2e && spark

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

// sparkWithin is a generous limit for anything that waits for a JVM.
const sparkWithin = 5 * time.Minute

// quickJVM halves the CPU time of short-lived JVMs.
const quickJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

// shuffleResult is the value of shuffle() in driver.py.
const shuffleResult = "[[0,166833],[1,166167],[2,166500]]"

// sparkInstall is a Spark release, and where its programs run.
type sparkInstall struct {
	version string
	home    string
	host    string   // the address that drivers advertise; Spark chooses if it is empty
	shared  string   // if programs run as another user, a directory that this user can reach
	wrapper []string // a command prefix, such as ip netns exec
	env     []string // extra environment variables
}

// sparkConf holds Spark properties. An empty value removes a default of the harness.
type sparkConf map[string]string

// noExecutors asks for more memory than any worker has, which saves starting a JVM.
func noExecutors() sparkConf { return sparkConf{"spark.executor.memory": "64g"} }

// newSparkCluster starts a cluster whose workers have the given installations. Use restartWith to
// give a daemon more flags.
func newSparkCluster(t *testing.T, s size, installs ...sparkInstall) *cluster {
	t.Helper()
	for _, install := range installs {
		s.sparkHomes = append(s.sparkHomes, install.home)
	}
	return newCluster(t, s)
}

// sparkURL returns the master URL that lists the given masters.
func sparkURL(masters ...*node) string {
	var addrs []string
	for _, m := range masters {
		addrs = append(addrs, m.Spark)
	}
	return "spark://" + strings.Join(addrs, ",")
}

// sparkTestdata returns the absolute path of a file in testdata/spark.
func sparkTestdata(t testing.TB, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", "spark", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// tempDir returns a new directory that Spark's programs can write.
func (s sparkInstall) tempDir(t testing.TB) string {
	t.Helper()
	if s.shared == "" {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(s.shared, "")
	if err == nil {
		err = os.Chmod(dir, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// copyInto makes a copy of a file that all users can read, and returns its path.
func copyInto(t testing.TB, dir, path string) string {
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

// writeConf fills a SPARK_CONF_DIR. By default an application has one small executor and no UI.
func (s sparkInstall) writeConf(t testing.TB, dir string, conf sparkConf) {
	t.Helper()
	all := sparkConf{
		"spark.cores.max":                   "1",
		"spark.executor.cores":              "1",
		"spark.executor.memory":             "512m",
		"spark.executor.defaultJavaOptions": quickJVM,
		"spark.driver.defaultJavaOptions":   quickJVM,
		"spark.sql.shuffle.partitions":      "2",
		"spark.ui.enabled":                  "false",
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
	copyInto(t, dir, sparkTestdata(t, "log4j2.properties"))
}

// sparkProcess is a running program, such as one from Spark's bin directory.
type sparkProcess struct {
	cmd     *exec.Cmd
	stdin   io.WriteCloser
	logPath string // stdout and stderr
	exited  chan struct{}
}

// start runs a program such as spark-submit in a temporary directory. Test cleanup kills it.
func (s sparkInstall) start(t testing.TB, conf sparkConf, program string, args ...string) *sparkProcess {
	t.Helper()
	dir := s.tempDir(t)
	s.writeConf(t, dir, conf)
	env := []string{"SPARK_HOME=" + s.home, "SPARK_CONF_DIR=" + dir, "SPARK_LOCAL_DIRS=" + dir, "SPARK_LAUNCHER_OPTS=" + quickJVM}
	if s.host != "" {
		env = append(env, "SPARK_LOCAL_IP="+s.host)
	}
	return startLogged(t, program, append(env, s.env...), slices.Concat(s.wrapper, []string{filepath.Join(s.home, "bin", program)}, args)...)
}

// startLogged runs any program in a temporary directory, with extra environment variables. Test
// cleanup kills it, and prints the end of its log under the given title if the test has failed.
func startLogged(t testing.TB, title string, env []string, argv ...string) *sparkProcess {
	t.Helper()
	dir := t.TempDir()
	p := &sparkProcess{cmd: exec.Command(argv[0], argv[1:]...), logPath: filepath.Join(dir, "log"), exited: make(chan struct{})}
	log, err := os.Create(p.logPath)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p.cmd.Dir, p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = dir, cleanEnv(env...), log, log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.exited)
		_ = p.cmd.Wait() // wait returns the exit code
	}()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			text := stackFrames.ReplaceAllString(p.log(t), "")
			t.Logf("=== %s\n%s", title, text[max(0, len(text)-8000):])
		}
	})
	return p
}

var stackFrames = regexp.MustCompile(`(?m)^\s+at .*\n`)

// kill sends SIGKILL to the JVM and its children. It is idempotent.
func (p *sparkProcess) kill() {
	if p.running() {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // it may have just exited
		<-p.exited
	}
}

func (p *sparkProcess) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// wait waits for the process to exit and returns its exit code.
func (p *sparkProcess) wait(t testing.TB) int {
	t.Helper()
	select {
	case <-p.exited:
	case <-time.After(sparkWithin):
		t.Fatalf("%q has not exited within %s", p.cmd.Args, sparkWithin)
	}
	return p.cmd.ProcessState.ExitCode()
}

// succeed waits for exit code 0 and returns the log.
func (p *sparkProcess) succeed(t testing.TB) string {
	t.Helper()
	if code := p.wait(t); code != 0 {
		t.Fatalf("%q: exit code %d, want 0", p.cmd.Args, code)
	}
	return p.log(t)
}

func (p *sparkProcess) log(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(p.logPath)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// awaitLog waits until the log matches a regular expression, and returns the first match followed
// by its groups.
func (p *sparkProcess) awaitLog(t testing.TB, pattern string) []string {
	t.Helper()
	return p.awaitLogAfter(t, 0, pattern)
}

// awaitLogAfter is awaitLog without the first offset bytes of the log.
func (p *sparkProcess) awaitLogAfter(t testing.TB, offset int, pattern string) []string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	var match []string
	searched := -1
	eventually(t, sparkWithin, fmt.Sprintf("Spark logs %q", pattern), func() string {
		running := p.running()
		if text := p.log(t)[offset:]; len(text) > searched {
			match, searched = re.FindStringSubmatch(text), len(text)
		}
		if match != nil {
			return ""
		}
		if !running {
			t.Fatalf("Spark exited with code %d and never logged %q", p.cmd.ProcessState.ExitCode(), pattern)
		}
		return "no such line"
	})
	return match
}

// sparkDriver is a PySpark driver that runs snippets of Python; see testdata/spark/driver.py. A JVM
// costs about ten CPU-seconds, so prefer a new SparkContext to a new driver.
type sparkDriver struct {
	*sparkProcess
	install   sparkInstall
	app       model.AppID // of the latest SparkContext
	conn      net.Conn
	responses *json.Decoder
}

// startDriver runs spark-submit with extra arguments and waits for the application to register.
func (s sparkInstall) startDriver(t testing.TB, url string, conf sparkConf, args ...string) *sparkDriver {
	t.Helper()
	d := s.startIdleDriver(t, conf, append([]string{"--master", url}, args...)...)
	d.startContext(t, url, nil)
	return d
}

// startIdleDriver is startDriver without a SparkContext.
func (s sparkInstall) startIdleDriver(t testing.TB, conf sparkConf, args ...string) *sparkDriver {
	t.Helper()
	// t.TempDir can exceed the length limit of socket paths.
	dir, err := os.MkdirTemp(s.shared, "hearth-spark-")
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
	if s.shared != "" {
		tool(t, "", "chmod", "-R", "a+rwx", dir)
	}
	script := copyInto(t, s.tempDir(t), sparkTestdata(t, "driver.py"))
	d := &sparkDriver{sparkProcess: s.start(t, conf, "spark-submit", append(args, script, addr.Name)...), install: s}
	eventually(t, sparkWithin, "the driver starts", func() string {
		if !d.running() {
			t.Fatalf("spark-submit exited with code %d", d.cmd.ProcessState.ExitCode())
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

// startContext creates a SparkContext with conf on top of the driver's own. The previous one must
// have been stopped.
func (d *sparkDriver) startContext(t testing.TB, url string, conf sparkConf) {
	t.Helper()
	d.decode(t, startSnippet(url, conf), &d.app)
}

func startSnippet(url string, conf sparkConf) string {
	var settings strings.Builder
	for key, value := range conf {
		fmt.Fprintf(&settings, "%q: %q, ", key, value)
	}
	return fmt.Sprintf("start(%q, {%s})", url, settings.String())
}

// send starts a snippet. Call receive before sending the next one.
func (d *sparkDriver) send(t testing.TB, code string) {
	t.Helper()
	if err := json.NewEncoder(d.conn).Encode(code); err != nil {
		t.Fatalf("send a snippet: %v", err)
	}
}

// receive waits for a snippet. It returns the value of the last expression as compact JSON, or the
// traceback of an exception.
func (d *sparkDriver) receive(t testing.TB) (value, traceback string) {
	t.Helper()
	var response struct {
		Value json.RawMessage
		Error string
	}
	d.conn.SetReadDeadline(time.Now().Add(sparkWithin))
	if err := d.responses.Decode(&response); err != nil {
		t.Fatalf("wait for a snippet: %v", err)
	}
	return string(response.Value), response.Error
}

// eval runs a snippet that must succeed, and returns its value as compact JSON.
func (d *sparkDriver) eval(t testing.TB, code string) string {
	t.Helper()
	d.send(t, code)
	value, traceback := d.receive(t)
	if traceback != "" {
		t.Fatalf("%s\n%s", code, clip(stackFrames.ReplaceAllString(traceback, "")))
	}
	return value
}

// want compares the value of a snippet with compact JSON.
func (d *sparkDriver) want(t testing.TB, code, want string) {
	t.Helper()
	if got := d.eval(t, code); got != want {
		t.Fatalf("%s: got %s, want %s", code, got, want)
	}
}

func (d *sparkDriver) decode(t testing.TB, code string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(d.eval(t, code)), into); err != nil {
		t.Fatalf("%s: %v", code, err)
	}
}

// awaitExecutors waits until exactly count executors are registered with the driver, and returns
// their IDs.
func (d *sparkDriver) awaitExecutors(t testing.TB, count int) []int {
	t.Helper()
	var ids []int
	eventually(t, sparkWithin, fmt.Sprintf("%d executors registered with the driver", count), func() string {
		if d.decode(t, "executors()", &ids); len(ids) != count {
			return fmt.Sprint("it has ", ids)
		}
		return ""
	})
	return ids
}

// during is survives, and also checks that the driver lost no task or executor.
func (d *sparkDriver) during(t testing.TB, fault func()) {
	t.Helper()
	offset := len(d.log(t))
	d.survives(t, fault)
	if line := lostWork.FindString(d.log(t)[offset:]); line != "" {
		t.Fatalf("the driver logged: %s", line)
	}
}

// survives runs a job with a shuffle, calls fault while a reduce task is running, and checks the result.
func (d *sparkDriver) survives(t testing.TB, fault func()) {
	t.Helper()
	gate := d.install.tempDir(t)
	d.send(t, fmt.Sprintf("shuffle(%q)", gate))
	eventually(t, sparkWithin, "a reduce task is running", func() string {
		if _, err := os.Stat(filepath.Join(gate, "reached")); err != nil {
			return err.Error()
		}
		return ""
	})
	fault()
	if err := os.WriteFile(filepath.Join(gate, "open"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, traceback := d.receive(t); got != shuffleResult {
		t.Fatalf("got %s, want %s\n%s", got, shuffleResult, clip(traceback))
	}
}

var lostWork = regexp.MustCompile(`Lost (task|executor) .*`)

// finish stops the SparkContext and checks that the application ends as FINISHED.
func (d *sparkDriver) finish(t testing.TB, c *cluster) {
	t.Helper()
	d.eval(t, "sc.stop()")
	c.wantEnded(t, d.app, model.AppFinished)
}

// wantEnded waits for an application to end and checks its state.
func (c *cluster) wantEnded(t testing.TB, app model.AppID, want model.AppState) model.AppView {
	t.Helper()
	v := c.awaitEnded(t, app, sparkWithin)
	if v.State != want {
		t.Fatalf("%s is %s (%s), want %s", app, v.State, v.Reason, want)
	}
	return v
}
