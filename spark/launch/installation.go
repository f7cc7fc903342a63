package launch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

// sourceTimeout bounds spark-env.sh, which often runs `hadoop classpath`.
const sourceTimeout = 30 * time.Second

// Installation is a Spark distribution or a pyspark package. It is immutable after Load.
type Installation struct {
	Home    string // without symlinks
	Version string // such as "3.5.10"
	Scala   string // binary version, such as "2.12"
	Java    string // path of the java program
	// ModuleOptions are the JVM options that the release needs, such as --add-opens.
	ModuleOptions []string
	// DefaultLocalDirs is the worker's spark.local.dir, which SPARK_LOCAL_DIRS overrides. Set it before use.
	DefaultLocalDirs string
	// Env is the worker's environment after spark-env.sh.
	Env Env

	hasOwnComet bool   // an operator has added Comet to the jars
	cometDir    string // set by WithComet
}

// Env is a process environment.
type Env map[string]string

// ParseEnv parses NAME=value entries. The last entry for a name wins.
func ParseEnv(entries []string) Env {
	env := make(Env, len(entries))
	for _, kv := range entries {
		if name, value, ok := strings.Cut(kv, "="); ok && name != "" {
			env[name] = value
		}
	}
	return env
}

// List returns NAME=value entries, sorted by name.
func (e Env) List() []string {
	out := make([]string, 0, len(e))
	for _, name := range slices.Sorted(maps.Keys(e)) {
		out = append(out, name+"="+e[name])
	}
	return out
}

// Load reads the installation in home, sources its spark-env.sh on top of environ and finds Java.
// It calls configure on the shell before starting it, so that the caller can choose the user.
func Load(ctx context.Context, home string, environ []string, configure func(*exec.Cmd)) (*Installation, error) {
	in := &Installation{Env: ParseEnv(environ)}
	if err := in.load(ctx, home, configure); err != nil {
		return nil, fmt.Errorf("load Spark from %s: %w", home, err)
	}
	return in, nil
}

func (in *Installation) load(ctx context.Context, home string, configure func(*exec.Cmd)) (err error) {
	in.Home, err = filepath.Abs(home)
	if err != nil {
		return err
	}
	// Switching a link must change neither what the worker runs nor the files of running executors.
	if resolved, err := filepath.EvalSymlinks(in.Home); err == nil { // otherwise readVersion explains
		in.Home = resolved
	}
	if err := in.readVersion(); err != nil {
		return err
	}
	in.ModuleOptions, err = in.readModuleOptions()
	if err != nil {
		return err
	}
	in.Env["SPARK_HOME"] = in.Home
	in.Env["SPARK_CONF_DIR"], err = filepath.Abs(cmp.Or(in.Env["SPARK_CONF_DIR"], filepath.Join(in.Home, "conf")))
	if err != nil {
		return err
	}
	if err := in.source(ctx, configure); err != nil {
		return err
	}
	// With SPARK_ENV_LOADED, Spark's scripts do not source the file a second time.
	maps.Copy(in.Env, Env{"SPARK_HOME": in.Home, "SPARK_SCALA_VERSION": in.Scala, "SPARK_ENV_LOADED": "1"})
	ensureUTF8(in.Env)
	dropJupyter(in.Env, driverPythonVar)
	in.Java, err = findJava(in.Env)
	return err
}

// ErrChanged means that an installation was replaced or removed after Load.
var ErrChanged = errors.New("run `hearth worker restart` to load the installation again")

// Check returns an error that wraps ErrChanged if Home no longer holds the release that Load found, or
// Java is gone.
func (in *Installation) Check() error {
	now := Installation{Home: in.Home}
	if now.readVersion() != nil || now.Version != in.Version || now.Scala != in.Scala {
		return fmt.Errorf("%s no longer holds Spark %s; %w", in.Home, in.Version, ErrChanged)
	}
	if _, err := exec.LookPath(in.Java); err != nil {
		return fmt.Errorf("%s is no longer executable; restore it, or %w", in.Java, ErrChanged)
	}
	return nil
}

// VersionIn returns the release of the installation in home, or "" if there is none.
func VersionIn(home string) string {
	in := Installation{Home: home}
	if home == "" || in.readVersion() != nil {
		return ""
	}
	return in.Version
}

func (in *Installation) readVersion() error {
	entries, err := os.ReadDir(filepath.Join(in.Home, "jars"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	coreJar := regexp.MustCompile(`^spark-core_(\d+\.\d+)-(\d+\.\d+\..+)\.jar$`)
	for _, e := range entries {
		in.hasOwnComet = in.hasOwnComet || strings.HasPrefix(e.Name(), "comet-spark")
		m := coreJar.FindStringSubmatch(e.Name())
		if m == nil || strings.HasSuffix(m[2], "-tests") {
			continue
		}
		if in.Version != "" {
			return fmt.Errorf("jars contains spark-core %s and %s; remove one of the releases", in.Version, m[2])
		}
		in.Scala, in.Version = m[1], m[2]
	}
	if in.Version == "" {
		return errors.New("jars/spark-core_*.jar not found; " +
			"name an unpacked Spark distribution or the directory of the pyspark package")
	}
	return nil
}

// source applies spark-env.sh, if it exists, like Spark's load-spark-env.sh.
func (in *Installation) source(ctx context.Context, configure func(*exec.Cmd)) error {
	script := filepath.Join(in.Env["SPARK_CONF_DIR"], "spark-env.sh")
	if _, err := os.Stat(script); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := checkScript(script); err != nil {
		return err
	}
	ctx, cancel := hang.WithTimeout(ctx, sourceTimeout, hang.CPUBusy)
	defer cancel()
	// Spark ignores the script's status, which is only that of its last command. A syntax error or
	// an unreadable file would silently drop settings, so check for those first.
	const source = `"$BASH" -n "$0" || exit; set -a; . "$0" >&2; exec /usr/bin/env -0`
	cmd := exec.CommandContext(ctx, "bash", "-c", source, script) //nolint:gosec // the operator's script
	var stderr bytes.Buffer
	cmd.Env, cmd.Dir, cmd.Stderr, cmd.WaitDelay = in.Env.List(), in.Home, &stderr, time.Second
	configure(cmd)
	out, err := cmd.Output()
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s did not finish within %s: %w", script, sourceTimeout, ctx.Err())
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return fmt.Errorf("source %s: %w: %s", script, err, model.TrimReason(strings.TrimSpace(stderr.String())))
	case len(out) == 0:
		return fmt.Errorf("%s calls exit; it must only set variables", script)
	}
	before := in.Env
	in.Env = ParseEnv(strings.Split(string(out), "\x00"))
	for name, value := range in.Env {
		if strings.HasSuffix(value, "\r") && value != before[name] {
			return fmt.Errorf("%s sets %s to a value that ends in a carriage return; "+
				"save the files that it reads with LF line ends, as dos2unix does", script, name)
		}
	}
	for _, name := range []string{"_", "PWD", "OLDPWD", "SHLVL"} {
		delete(in.Env, name)
	}
	return nil
}

// checkScript refuses a script that bash would misread without failing. Spark's own scripts source the file too, so
// converting it here would mend only a part.
func checkScript(path string) error {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxConfBytes {
		return nil //nolint:nilerr // bash reports it
	}
	data, _ := os.ReadFile(path) // likewise
	for i, line := range strings.Split(string(data), "\n") {
		// A mark before "#!" only makes bash complain about that line.
		code := usertext.HashComment.ReplaceAllString(strings.Replace(line, "\ufeff#!", "#!", 1), "")
		var problem string
		switch {
		case strings.Contains(line, "\x00"):
			problem = "is in UTF-16, which bash cannot read"
		case strings.HasPrefix(code, "\ufeff"):
			problem = "starts with a byte order mark, which bash takes for a part of the command"
		case strings.HasSuffix(code, "\r") && strings.TrimSpace(code) != "":
			problem = "ends in a carriage return (CRLF), which bash takes for a part of the value"
		default:
			continue
		}
		return fmt.Errorf("%s: line %d %s; save the file as plain UTF-8 with LF line ends, as dos2unix does",
			path, i+1, problem)
	}
	return nil
}

// ensureUTF8 selects a UTF-8 locale. In any other, Java cannot open files with non-ASCII names.
func ensureUTF8(env Env) {
	locale := strings.ToLower(cmp.Or(env["LC_ALL"], env["LC_CTYPE"], env["LANG"]))
	switch {
	case strings.Contains(locale, "utf-8") || strings.Contains(locale, "utf8"):
	case env["LC_ALL"] != "":
		env["LC_ALL"] = "C.UTF-8"
	default:
		env["LC_CTYPE"] = "C.UTF-8"
	}
}

func findJava(env Env) (string, error) {
	if home := env["JAVA_HOME"]; home != "" {
		java, err := exec.LookPath(filepath.Join(home, "bin", "java"))
		if err != nil {
			return "", fmt.Errorf("JAVA_HOME is %s, which has no executable bin/java; "+
				"set it to a Java installation", home)
		}
		return filepath.Abs(java)
	}
	if java := lookPath("java", env); java != "" {
		return java, nil
	}
	return "", fmt.Errorf("java is not in PATH; install Java 17, or set JAVA_HOME in %s",
		filepath.Join(env["SPARK_CONF_DIR"], "spark-env.sh"))
}

// lookPath returns the absolute path of a program in env's PATH, or "".
func lookPath(program string, env Env) string {
	dirs := filepath.SplitList(env["PATH"])
	if filepath.IsAbs(program) {
		dirs = []string{"/"}
	}
	for _, dir := range dirs {
		if path, err := exec.LookPath(filepath.Join(dir, program)); err == nil && filepath.IsAbs(dir) {
			return path
		}
	}
	return ""
}

// Labels returns the worker labels that advertise the installation.
func (in *Installation) Labels() map[string]string {
	series := strings.Join(strings.SplitN(in.Version, ".", 3)[:2], ".")
	return map[string]string{
		model.SparkLabelAny:                                         model.SparkLabelValue,
		model.SparkVersionLabel(series):                             model.SparkLabelValue,
		model.SparkVersionLabel(in.Version):                         model.SparkLabelValue,
		model.SparkBuildLabel(model.SparkBuildOf(series, in.Scala)): model.SparkLabelValue,
		model.SparkScalaLabel(in.Scala):                             model.SparkLabelValue,
	}
}

// LocalDirs returns the directories in SPARK_LOCAL_DIRS or DefaultLocalDirs. Relative ones are below Home.
func (in *Installation) LocalDirs() []string {
	var dirs []string
	for dir := range strings.SplitSeq(cmp.Or(in.Env["SPARK_LOCAL_DIRS"], in.DefaultLocalDirs), ",") {
		dir = strings.TrimSpace(dir)
		switch {
		case filepath.IsAbs(dir):
			dirs = append(dirs, filepath.Clean(dir))
		case dir != "":
			dirs = append(dirs, filepath.Join(in.Home, dir))
		}
	}
	return dirs
}

// Select returns the first installation that has all the Spark labels in require.
func Select(installed []*Installation, require map[string]string) (*Installation, error) {
	var wanted, versions []string
	for _, name := range slices.Sorted(maps.Keys(require)) {
		isShuffle := name == model.SparkLabelShuffle || name == model.SparkLabelShufflePort
		if strings.HasPrefix(name, model.SparkLabelPrefix) && !isShuffle {
			wanted = append(wanted, name)
		}
	}
	for _, in := range installed {
		labels := in.Labels()
		if !slices.ContainsFunc(wanted, func(name string) bool { return labels[name] != require[name] }) {
			return in, nil
		}
		versions = append(versions, in.Version)
	}
	return nil, fmt.Errorf("no Spark installation on this worker matches %s (installed: %s); add one with --spark-home",
		cmp.Or(strings.Join(wanted, " and "), model.SparkLabelAny), cmp.Or(strings.Join(versions, ", "), "none"))
}

// classPath returns extra followed by the installation's class path, as Spark's launcher does.
func (in *Installation) classPath(extra []string, env Env) string {
	dir := func(path string) string {
		if path == "" {
			return ""
		}
		return strings.TrimSuffix(path, "/") + "/"
	}
	all := slices.Concat(extra, []string{
		dir(env["SPARK_CONF_DIR"]), in.allJars(),
		dir(env["HADOOP_CONF_DIR"]), dir(env["YARN_CONF_DIR"]), env["SPARK_DIST_CLASSPATH"],
	})
	var entries []string
	for entry := range strings.SplitSeq(strings.Join(all, ":"), ":") {
		if entry != "" && !slices.Contains(entries, entry) {
			entries = append(entries, entry)
		}
	}
	return strings.Join(entries, ":")
}
