package launch

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// secretVar passes spark.authenticate.secret to a JVM without showing it on the command line.
const secretVar = "_SPARK_AUTH_SECRET" //nolint:gosec // the name of a variable

// driverProperties is the file that a cluster-mode driver's spark-submit reads.
const driverProperties = "spark.properties"

// Node holds the worker's settings for all Spark processes.
type Node struct {
	// Host is the name that Spark advertises and Bind the address it listens on, both in the form
	// of model.SparkHost.
	Host, Bind string
	// Secret is spark.authenticate.secret, or empty without authentication.
	Secret model.Secret
}

// Paths holds what the worker has prepared for one process.
type Paths struct {
	LocalDirs     []string
	ResourcesFile string // empty without resources
	Archive       string // class-data-sharing archive; may be empty
	// LogURL is the address of the process's logs, to which "/stdout" or "/stderr" is appended.
	LogURL string
}

// Process describes an executor or a driver.
type Process struct {
	Argv []string
	// Env holds the variables to set on top of Installation.Env.
	Env Env
	// Files are to be written to the working directory.
	Files []model.File
}

// Process returns the executor or cluster-mode driver that o asks for.
func (in *Installation) Process(o *wire.LaunchRequest, node Node, paths Paths) (Process, error) {
	build, logVar := in.executor, "SPARK_LOG_URL_"
	if o.Spec.Kind == model.KindDriver {
		build, logVar = in.driver, "SPARK_DRIVER_LOG_URL_"
	}
	p, err := build(o, node, paths)
	if err != nil {
		return Process{}, err
	}
	p.Env["SPARK_HOME"] = in.Home
	p.Env["SPARK_EXECUTOR_DIRS"] = strings.Join(paths.LocalDirs, ":") // drivers read it too
	p.Env[logVar+"STDOUT"], p.Env[logVar+"STDERR"] = paths.LogURL+"/stdout", paths.LogURL+"/stderr"
	return p, nil
}

func (in *Installation) executor(o *wire.LaunchRequest, node Node, paths Paths) (Process, error) {
	spec := o.Spec.Spark
	if spec == nil {
		return Process{}, errors.New("the launch request has no Spark executor command")
	}
	env := ParseEnv(o.Spec.Command.Env)
	java := in.Java
	if home := env["JAVA_HOME"]; home != "" {
		java = filepath.Join(home, "bin", "java")
	}
	if len(spec.LibraryPath) > 0 {
		const name = "LD_LIBRARY_PATH"
		dirs := slices.Concat(spec.LibraryPath, []string{env[name], in.Env[name]})
		env[name] = strings.Join(slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" }), ":")
	}
	if node.Secret != "" {
		env[secretVar] = node.Secret.Reveal()
	}
	merged := maps.Clone(in.Env)
	maps.Copy(merged, env)

	argv, first := []string{java}, spec.ClassPath
	if paths.Archive != "" && canShareClasses(o) { // the JVM ignores an archive that does not match
		argv, first = append(argv, "-XX:SharedArchiveFile="+paths.Archive), []string{in.allJars()}
	}
	argv = append(argv, "-cp", in.classPath(first, merged), fmt.Sprintf("-Xmx%dM", o.MemoryMiB))
	ids := strings.NewReplacer("{{APP_ID}}", string(o.Ref.App), "{{EXECUTOR_ID}}", strconv.Itoa(int(o.Ref.Executor)))
	for _, opt := range spec.JavaOpts {
		if node.Secret == "" || !strings.HasPrefix(opt, "-Dspark.authenticate.secret") {
			argv = append(argv, ids.Replace(opt))
		}
	}
	argv = append(append(argv, spec.MainClass), executorArgs(o, node)...)
	if node.Bind != node.Host {
		argv = append(argv, "--bind-address", node.Bind)
	}
	if paths.ResourcesFile != "" {
		argv = append(argv, "--resourcesFile", paths.ResourcesFile)
	}
	return Process{Argv: argv, Env: env, Files: o.Spec.Files}, nil
}

// executorArgs replaces the placeholders in the executor's arguments. It drops --worker-url, with
// which the executor would exit when the worker restarts.
func executorArgs(o *wire.LaunchRequest, node Node) []string {
	values := map[string]string{
		"{{APP_ID}}":              string(o.Ref.App),
		"{{EXECUTOR_ID}}":         strconv.Itoa(int(o.Ref.Executor)),
		"{{HOSTNAME}}":            node.Host,
		"{{CORES}}":               strconv.Itoa(o.Cores),
		"{{RESOURCE_PROFILE_ID}}": strconv.Itoa(o.Profile),
	}
	var out []string
	args := o.Spec.Spark.Args
	for i, arg := range args {
		if arg != "--worker-url" && (i == 0 || args[i-1] != "--worker-url") {
			out = append(out, cmp.Or(values[arg], arg))
		}
	}
	return out
}

func (in *Installation) driver(o *wire.LaunchRequest, node Node, paths Paths) (Process, error) {
	argv, files := slices.Clone(o.Spec.Command.Argv), slices.Clone(o.Spec.Files)
	i := slices.IndexFunc(files, func(f model.File) bool { return f.Name == driverProperties })
	if len(argv) == 0 || argv[0] != "spark-submit" || i < 0 {
		return Process{}, fmt.Errorf("a Spark driver needs the command spark-submit and the file %s", driverProperties)
	}
	argv[0] = filepath.Join(in.Home, "bin", "spark-submit")

	// The last value of a key wins, so the submitter can override the defaults but nothing else.
	defaults := property("spark.driver.host", node.Host) + property("spark.driver.bindAddress", node.Bind) +
		// A registration names only a group of releases, and executors must match the driver's.
		property("spark.executorEnv.HEARTH_SPARK_VERSION", in.Version)
	forced := property("spark.executorEnv."+model.SparkTokenVar, model.DriverToken(o.Ref, o.Secret).Reveal())
	if paths.ResourcesFile != "" {
		forced += property("spark.driver.resourcesFile", paths.ResourcesFile)
	}
	if node.Secret != "" {
		forced += property("spark.authenticate", "true") + property("spark.authenticate.secret", node.Secret.Reveal())
	}
	// The empty line ends a continued last line.
	files[i].Data, files[i].Mode = []byte(defaults+string(files[i].Data)+"\n\n"+forced), 0o600

	env := ParseEnv(o.Spec.Command.Env)
	maps.DeleteFunc(env, func(name, _ string) bool { return describesHost(name) })
	return Process{Argv: argv, Env: env, Files: files}, nil
}

// describesHost reports whether a variable is only valid on the submitter's machine.
func describesHost(name string) bool {
	switch name {
	case "SPARK_HOME", "SPARK_CONF_DIR", "SPARK_ENV_LOADED", "SPARK_SCALA_VERSION", "SPARK_DIST_CLASSPATH",
		"SPARK_LOCAL_IP", "SPARK_LOCAL_HOSTNAME", "SPARK_PUBLIC_DNS", "SPARK_LOCAL_DIRS",
		"JAVA_HOME", "HADOOP_HOME", "HADOOP_CONF_DIR", "YARN_CONF_DIR",
		"PATH", "HOME", "PWD", "TMPDIR", "USER", "LOGNAME", "HOSTNAME", "LANG", "LC_ALL", "LC_CTYPE":
		return true
	}
	return false
}

// property returns one line of a Java properties file. key must need no escaping.
func property(key, value string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(value)) {
		if r := rune(unit); r <= ' ' || r >= unicode.MaxASCII || r == '\\' {
			fmt.Fprintf(&b, `\u%04x`, unit)
		} else {
			b.WriteRune(r)
		}
	}
	return key + "=" + b.String() + "\n"
}
