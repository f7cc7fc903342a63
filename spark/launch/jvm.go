package launch

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

// maxConfBytes bounds a file in the configuration directory.
const maxConfBytes = 1 << 20

// jvmSpec holds what an application chooses for the JVM of an executor or a driver.
type jvmSpec struct {
	classPath, libraryPath, options []string
	heapMiB, heapLimitMiB           int64    // as in wire.LaunchRequest
	fullHeapMiB                     int64    // likewise
	env                             Env      // on top of Installation.Env
	defaults                        []string // options that the java-opts file and options override
	authenticates                   bool     // the process has a Spark secret
	// features are those of the agent, apart from the guard.
	features []jvm.Feature
	// stock is set by sparkconf.Stock. The JVM then gets none of the features, and neither tuning nor caches.
	stock bool
	// needsJar is set if the main class is Hearth's.
	needsJar bool
	// sentFiles are the files that the JVM finds through ClassPathDir.
	sentFiles []string
	// comet is set if the JVM gets the files in Paths.CometDir.
	comet bool
	// nativeMiB is the part of the configured heap that has moved to Comet.
	nativeMiB int64
}

// findSentFiles sets j.sentFiles. Standalone puts no files on the class path.
func (j *jvmSpec) findSentFiles(spec *wire.LaunchSpec) {
	if !j.stock {
		j.sentFiles = sparkconf.SentFiles(&spec.ProcessSpec)
	}
}

// javaCommand returns the command line up to the main class, like Spark's WorkerCommandBuilder. It adds
// the library path and heapBytesVar to j.env.
func (in *Installation) javaCommand(j jvmSpec, paths Paths) ([]string, error) {
	if j.stock && paths.chdir != "" && !paths.readOnly { // through the worker's defaults, or the program's own settings
		return nil, sparkconf.ErrStockChdir
	}
	j.classPath = paths.withOwnEntries(j.classPath)
	if j.comet {
		j.libraryPath = append(slices.Clip(j.libraryPath), paths.CometDir)
	}
	if len(j.libraryPath) > 0 {
		const name = "LD_LIBRARY_PATH"
		dirs := slices.Concat(j.libraryPath, []string{j.env[name], in.Env[name]})
		j.env[name] = strings.Join(slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" }), ":")
	}
	// An executor with a fixed heap needs it too, even a stock one, because its driver may have poolOption.
	j.env[heapBytesVar] = strconv.FormatInt(j.heapMiB<<20, 10)
	env := maps.Clone(in.Env)
	maps.Copy(env, j.env)
	java := in.Java
	if home := j.env["JAVA_HOME"]; home != "" {
		java = filepath.Join(home, "bin", "java")
	}
	siteOptions, err := readConf(paths, env, "java-opts", parseJavaOptions)
	if err != nil {
		return nil, err
	}
	siteOptions = append(siteOptions, j.overrideHostZone(siteOptions, in.Env)...)
	if !j.stock {
		j.defaults = slices.Concat(j.defaults, spawnOptions(java, paths))
	}
	if paths.readOnly { // Derby would put its log and an embedded metastore into the working directory
		j.defaults = append(slices.Clip(j.defaults), "-Dderby.system.home="+paths.TempDir)
	}
	agent := j.agentOptions(paths)
	argv := slices.Concat([]string{java}, agent, tempOptions(paths.TempDir), j.defaults, siteOptions)
	if j.stock {
		classPath := in.classPath(j.classPath, env)
		if j.needsJar && agent == nil { // the JVM appends an agent's jar by itself
			classPath += ":" + paths.own(jvm.AgentJarName)
		}
		return slices.Concat(argv, []string{"-cp", classPath}, j.fixedHeapOptions(), j.options), nil
	}
	fromEnv := []string{env["JAVA_TOOL_OPTIONS"], env["JDK_JAVA_OPTIONS"], env["_JAVA_OPTIONS"]}
	chosen := slices.Concat(siteOptions, j.options, fromEnv)
	if len(j.sentFiles) > 0 { // before Spark's configuration and jars, whose resources they replace
		j.classPath = append(slices.Clip(j.classPath), filepath.Join(paths.Dir, ClassPathDir))
		// Spark's guide for YARN puts this into Log4j's configuration, which would otherwise write to "/".
		argv = append(argv, "-Dspark.yarn.app.container.log.dir="+paths.Dir)
	}
	first := j.classPath
	sameSetup := java == in.Java && env["SPARK_CONF_DIR"] == in.Env["SPARK_CONF_DIR"]
	cache, cached := paths.ClassCache, in.cachedClassPath()
	if j.comet { // after Spark's jars, so that the JVM can use the class cache without Comet until it has the other
		env["SPARK_DIST_CLASSPATH"] += ":" + cometJar(paths.CometDir)
	}
	if j.comet && paths.CometClassCache != "" {
		cache, cached = paths.CometClassCache, in.WithComet(paths.CometDir).cachedClassPath()
	}
	if cache != "" && sameSetup && canShareClasses(j, chosen) {
		argv, first = append(argv, classCacheOptions(cache)...), []string{cached}
	}
	classPath := in.classPath(first, env)
	return slices.Concat(argv, []string{"-cp", classPath}, j.heapOptions(chosen), jitOptions(chosen), j.options), nil
}

// agentOptions load the agent from the process's directory, if it has anything to do. Without authentication it
// has nothing to guard, and must not refuse a release that it does not know.
func (j jvmSpec) agentOptions(paths Paths) []string {
	var features []jvm.Feature
	if j.authenticates { // also for stock Spark, because the guard protects other users too
		features = append(features, jvm.Guard)
	}
	if !j.stock {
		features = append(features, j.features...)
	}
	if len(features) == 0 {
		return nil
	}
	return []string{jvm.AgentOption(paths.own(jvm.AgentJarName), features...)}
}

const (
	// optionStart matches what precedes a JVM option, also within a variable such as JDK_JAVA_OPTIONS.
	optionStart = `(^|\s)["']?`
	// optionsFile matches the options that name a file with more options, which Hearth does not read.
	optionsFile = optionStart + `(@|-XX:Flags=|-XX:VMOptionsFile=)`
)

// tunesJIT matches the options that decide when HotSpot compiles a method, and files that could hold some.
var tunesJIT = regexp.MustCompile(`-XX:[+-]?(Tier|CompileThreshold|CompilationMode)|` + optionsFile)

// jitOptions make HotSpot's optimizing compiler wait 20 times longer, unless the chosen options tune it. It would
// spend about half of a new JVM's CPU time, mostly on code that only starts Spark and plans queries.
func jitOptions(chosen []string) []string {
	if slices.ContainsFunc(chosen, tunesJIT.MatchString) {
		return nil
	}
	return []string{
		"-XX:Tier4InvocationThreshold=100000", "-XX:Tier4MinInvocationThreshold=12000",
		"-XX:Tier4CompileThreshold=300000", "-XX:Tier4BackEdgeThreshold=800000",
	}
}

// These properties make a JVM size its thread pools for its own cores instead of the host's (SPARK-53209).
const (
	limitDriverProcessors   = "spark.driver.limitActiveProcessorCount.enabled"
	limitExecutorProcessors = "spark.executor.limitActiveProcessorCount.enabled"
)

// limitProcessors applies the value of such a property.
func (j *jvmSpec) limitProcessors(enabled string, cores int) {
	if strings.EqualFold(strings.TrimSpace(enabled), "true") {
		j.defaults = append(j.defaults, fmt.Sprint("-XX:ActiveProcessorCount=", cores))
	}
}

// executorProcessorLimit returns the value of limitExecutorProcessors. A registration omits it, so it comes from
// the executor's options or else the worker's defaults.
func (in *Installation) executorProcessorLimit(options []string, paths Paths) string {
	for _, opt := range slices.Backward(options) {
		if value, ok := strings.CutPrefix(opt, "-D"+limitExecutorProcessors+"="); ok {
			return value
		}
	}
	// Executors do not depend on the file.
	defaults, _ := readConf(paths, in.Env, sparkconf.DefaultsFile, sparkconf.Parse)
	return defaults[limitExecutorProcessors]
}

// tempOptions move a JVM's temporary files to dir. Java ignores TMPDIR. Hadoop, whose S3 and Azure clients
// buffer uploads on disk, also ignores java.io.tmpdir.
func tempOptions(dir string) []string {
	return []string{"-Djava.io.tmpdir=" + dir, "-Dhadoop.tmp.dir=" + dir}
}

// quotedOrComment matches an escaped character or a quoted text, which it captures, or else a comment.
var quotedOrComment = regexp.MustCompile(`(?m)(\\.|"(?:\\.|[^"\\])*"|'[^']*')|(?:^|[\t\pZ])#.*`)

func parseJavaOptions(data []byte) ([]string, error) {
	text, err := usertext.Decode(data, usertext.HashComment)
	if err != nil {
		return nil, err
	}
	options, err := sparkconf.SplitOptions(quotedOrComment.ReplaceAllString(text, "$1"))
	for i, word := range options {
		// Java would take any other word for the main class. The error does not quote it, as it may be a password.
		isValue := i > 0 && takesValue.MatchString(options[i-1])
		if !isValue && strings.IndexAny(word, "-@") != 0 {
			return nil, fmt.Errorf("word %d is no JVM option; start a comment with #, and quote any spaces", i+1)
		}
	}
	return options, err
}

// takesValue matches the JVM options whose value is the next word, as in --add-opens java.base/java.io=ALL-UNNAMED.
var takesValue = regexp.MustCompile(`^(--[\w-]+|-p|-cp|-classpath)$`)

// readConf parses a file in env's configuration directory. A file that is missing, or that the process
// may not read, counts as empty. The worker warns about the latter when it starts.
func readConf[T any](paths Paths, env Env, name string, parse func([]byte) (T, error)) (parsed T, err error) {
	path := filepath.Join(env["SPARK_CONF_DIR"], name)
	var data []byte
	f, err := paths.Open(path)
	switch {
	case err == nil:
		defer f.Close()
		// The submitter can choose the directory, and a FIFO would block.
		if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > maxConfBytes {
			return parsed, fmt.Errorf("%s: must be a regular file of at most %d bytes", path, maxConfBytes)
		}
		data, err = io.ReadAll(io.LimitReader(f, maxConfBytes))
		if err != nil {
			return parsed, err
		}
	case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission):
		return parsed, err
	}
	parsed, err = parse(data)
	if err != nil {
		return parsed, fmt.Errorf("%s: %w", path, err)
	}
	return parsed, nil
}

// optionConstant matches a string that starts with "-" in the constant pool of a class file: the tag 1, a
// length of two bytes, and the text up to the next tag (JVM specification, section 4.4.7).
var optionConstant = regexp.MustCompile(`(?s)\x01\x00.(-[!-~]+)`)

// readModuleOptions returns the JVM options that spark-submit gives every driver. They differ between
// releases. Reading them from the launcher's class saves starting a JVM to ask it.
func (in *Installation) readModuleOptions() ([]string, error) {
	path := filepath.Join(in.Home, "jars", fmt.Sprintf("spark-launcher_%s-%s.jar", in.Scala, in.Version))
	jar, err := zip.OpenReader(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // not a usable installation, as its first process will report
	} else if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	defer func() { _ = jar.Close() }()
	class, err := fs.ReadFile(jar, "org/apache/spark/launcher/JavaModuleOptions.class")
	if err != nil {
		return nil, fmt.Errorf("read %s: %w; use Spark 3.4 or newer", path, err)
	}
	var options []string
	for _, m := range optionConstant.FindAllSubmatch(class, -1) {
		options = append(options, string(m[1]))
	}
	return options, nil
}
