package launch

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

// secretVar passes spark.authenticate.secret to a JVM without showing it on the command line.
const secretVar = "_SPARK_AUTH_SECRET" //nolint:gosec // the name of a variable

// localDirsVar lists the directories for shuffle and spill files. Drivers read it too.
const localDirsVar = "SPARK_EXECUTOR_DIRS"

// executorDefaults are Hearth's defaults for Spark's properties. The executor overlays them with its driver's
// settings, so an application can change them.
func executorDefaults() []string {
	return []string{
		// A drained or preempted executor moves its blocks to its peers, and exits once it is idle. With the default
		// interval, it would notice only after 30 s that its blocks have moved.
		"-Dspark.decommission.enabled=true",
		"-Dspark.storage.decommission.enabled=true",
		"-Dspark.storage.decommission.rddBlocks.enabled=true",
		"-Dspark.storage.decommission.shuffleBlocks.enabled=true",
		"-Dspark.storage.decommission.replicationReattemptInterval=1s",
	}
}

// Node holds the worker's settings for all Spark processes.
type Node struct {
	// Host is the name that Spark advertises and Bind the address it listens on, both in the form
	// of model.SparkHost.
	Host, Bind string
	// DriverHost, if set, replaces Host for drivers; see sparkconf.URLHost.
	DriverHost string
	// Secret is the shared spark.authenticate.secret, or empty.
	Secret model.Secret
	// Secure is set on a cluster with TLS. The shuffle service then authenticates even without Secret,
	// and drivers that have a secret encrypt unless their properties decide otherwise.
	Secure bool
}

// SecretOf returns the spark.authenticate.secret of a process, or "" without authentication.
func (n Node) SecretOf(o *wire.LaunchRequest) model.Secret { return cmp.Or(o.SparkSecret, n.Secret) }

// Paths holds what the worker has prepared for one process.
type Paths struct {
	Dir           string // the process's own directory, which is also its working directory without --chdir
	LocalDirs     []string
	TempDir       string // private to the process
	ResourcesFile string // empty without resources
	ClassCache    string // the JVM's class data sharing file; may be empty
	Bytecode      string // compiled PySpark; may be empty
	// CometDir has Comet's jar and native library if the process WantsComet. CometClassCache is the ClassCache of
	// Installation.WithComet, and may be empty.
	CometDir, CometClassCache string
	// LogURL is the address of the process's logs, to which "/stdout" or "/stderr" is appended.
	LogURL string
	// Open opens a file or directory with the permissions of the process.
	Open func(path string) (*os.File, error)

	// Process sets these.
	chdir    string // the directory of --chdir, the read-only one, or ""
	readOnly bool
}

// Process describes an executor or a driver.
type Process struct {
	Argv []string
	// Env holds the variables to set on top of Installation.Env.
	Env Env
	// Files are to be written to Paths.Dir.
	Files []model.File
	// OnClassPath names the job's files in the working directory to which ClassPathDir must have links.
	OnClassPath []string
	// Warnings are to be written to the start of stderr.
	Warnings []string
	// Inputs are the absolute paths that its settings name, such as jars and the directory of the event log.
	Inputs []string
	// Keys are the secrets that Spark gets, which its output must not show. Those of ProcessSpec.Secrets are missing.
	Keys []string
}

// ClassPathDir makes the entries of --files resources on the class path, as they are on YARN. It is in the working
// directory, which itself is not on the class path, because it also holds the project and the job's output.
const ClassPathDir = ".hearth-classpath"

// Process returns the executor or cluster-mode driver that o asks for. It reads the configuration
// directory, so changes there apply to the next process.
func (in *Installation) Process(o *wire.LaunchRequest, node Node, paths Paths) (Process, error) {
	build, logVar := in.executor, "SPARK_LOG_URL_"
	if o.Spec.Kind == model.KindDriver {
		build, logVar = in.driver, "SPARK_DRIVER_LOG_URL_"
	}
	paths.chdir, paths.readOnly = o.Spec.Command.Dir, o.Spec.ReadOnlyDir
	if paths.readOnly {
		paths.chdir = filepath.Join(paths.Dir, projectzip.SparkAlias)
	}
	p, err := build(o, node, paths)
	if err != nil {
		return Process{}, err
	}
	p.Files = append(slices.Clip(p.Files), jvm.Jar(), jvm.PythonClient())
	p.addChdir(paths)
	p.Env["SPARK_HOME"] = in.Home
	p.Keys = slices.Concat(p.Keys, guard.Keys(node.SecretOf(o), o.Secret), knownKeys(in.Env), knownKeys(p.Env))
	in.nameHost(p.Env, node)
	p.Env[logVar+"STDOUT"], p.Env[logVar+"STDERR"] = paths.LogURL+"/stdout", paths.LogURL+"/stderr"
	return p, nil
}

// knownKeys returns the values of the variables or properties that hold keys.
func knownKeys(settings map[string]string) (keys []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if model.IsKnownKey(name, settings[name]) {
			keys = append(keys, settings[name])
		}
	}
	return keys
}

// nameHost keeps Spark from looking up the machine's own name. It does that at startup, whatever addresses it is
// given, and exits if the name does not resolve.
func (in *Installation) nameHost(env Env, node Node) {
	const name = "SPARK_LOCAL_HOSTNAME"
	if in.Env[name] == "" && in.Env["SPARK_LOCAL_IP"] == "" {
		env[name] = cmp.Or(env[name], node.DriverHost, node.Host)
	}
}

func (in *Installation) executor(o *wire.LaunchRequest, node Node, paths Paths) (Process, error) {
	spec := o.Spec.Spark
	if spec == nil {
		return Process{}, errors.New("the launch request has no Spark executor command")
	}
	j := jvmSpec{
		classPath: spec.ClassPath, libraryPath: spec.LibraryPath, env: ParseEnv(o.Spec.Command.Env),
		heapMiB: o.HeapMiB(), heapLimitMiB: o.HeapLimitMiB, fullHeapMiB: o.FullHeapMiB,
		stock: sparkconf.HasStockVar(o.Spec.Command.Env), needsJar: paths.readOnly,
	}
	if !j.stock {
		j.defaults = executorDefaults()
	}
	if err := in.accelerateExecutor(&j, o); err != nil {
		return Process{}, err
	}
	j.findSentFiles(&o.Spec)
	j.features = []jvm.Feature{jvm.Codecs, jvm.Files, jvm.Kryo}
	j.env[localDirsVar] = strings.Join(paths.LocalDirs, ":")
	secret := node.SecretOf(o)
	if secret != "" {
		j.authenticates = true
		j.env[secretVar] = secret.Reveal()
	}
	ids := strings.NewReplacer("{{APP_ID}}", string(o.Ref.Job), "{{EXECUTOR_ID}}", strconv.Itoa(int(o.Ref.Executor)))
	for _, opt := range spec.JavaOpts {
		if secret == "" || !strings.HasPrefix(opt, "-Dspark.authenticate.secret") {
			j.options = append(j.options, ids.Replace(opt))
		}
	}
	if err := j.setExecutorZone(o.Spec.TimeZone); err != nil {
		return Process{}, err
	}
	j.limitProcessors(in.executorProcessorLimit(j.options, paths), o.Cores)
	argv, err := in.javaCommand(j, paths)
	if err != nil {
		return Process{}, err
	}
	in.setPythonPath(j, paths)
	mainClass := spec.MainClass
	if paths.chdir != "" {
		mainClass = jvm.ChdirExecutor
	}
	argv = append(append(argv, mainClass), executorArgs(o, node)...)
	if node.Bind != node.Host {
		argv = append(argv, "--bind-address", node.Bind)
	}
	if paths.ResourcesFile != "" {
		argv = append(argv, "--resourcesFile", paths.ResourcesFile)
	}
	inputs := localPaths(slices.Concat(spec.ClassPath, spec.LibraryPath))
	return Process{Argv: argv, Env: j.env, Files: o.Spec.Files, OnClassPath: j.sentFiles, Inputs: inputs}, nil
}

// executorArgs replaces the placeholders in the executor's arguments. It drops --worker-url, with
// which the executor would exit when the worker restarts.
func executorArgs(o *wire.LaunchRequest, node Node) []string {
	values := map[string]string{
		"{{APP_ID}}":              string(o.Ref.Job),
		"{{EXECUTOR_ID}}":         strconv.Itoa(int(o.Ref.Executor)),
		"{{HOSTNAME}}":            node.Host,
		"{{CORES}}":               strconv.Itoa(o.Cores),
		"{{RESOURCE_PROFILE_ID}}": strconv.Itoa(o.Profile),
	}
	var out []string
	args := o.Spec.Spark.Args
	for i, arg := range args {
		isWorkerURL := i > 0 && args[i-1] == "--worker-url"
		if arg != "--worker-url" && !isWorkerURL {
			out = append(out, cmp.Or(values[arg], arg))
		}
	}
	return out
}
