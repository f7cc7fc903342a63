package launch

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
)

// maxClassCacheHeapMiB is about where the JVM stops compressing pointers and rejects the class cache.
const maxClassCacheHeapMiB = 31 << 10

func (in *Installation) allJars() string { return filepath.Join(in.Home, "jars", "*") }

// cachedClassPath returns the entries with which a class path must start to use the class cache.
func (in *Installation) cachedClassPath() string {
	if in.cometDir == "" {
		return in.allJars()
	}
	return in.allJars() + ":" + cometJar(in.cometDir)
}

// ClassCacheName returns a file name for the installation's class cache (class data sharing), which changes
// when Java or a jar does. It fails if JVMs cannot safely use a class cache.
func (in *Installation) ClassCacheName() (string, error) {
	jars, err := in.jars()
	if err != nil {
		return "", err
	}
	if err := in.checkShadowing(jars); err != nil {
		return "", err
	}
	return in.nameAfter(append([]string{in.Java}, jars...), ".jsa")
}

// CacheInputs returns a text that changes when Java, Python, the set of jars or the set of configuration files does.
// It is much cheaper than ClassCacheName, which may open every jar.
func (in *Installation) CacheInputs() string {
	jars, _ := in.jars() // ClassCacheName reports the error
	files := []string{in.Java, lookPath(in.python(), in.Env), in.Env["SPARK_CONF_DIR"]}
	var text strings.Builder
	for _, file := range slices.Concat(files, jars, in.pythonLibraries()) {
		if info, err := os.Stat(file); err == nil {
			_, _ = fmt.Fprintln(&text, file, info.Size(), info.ModTime().UnixNano())
		}
	}
	return text.String()
}

// jars returns the paths that cachedClassPath stands for.
func (in *Installation) jars() ([]string, error) {
	dir := filepath.Dir(in.allJars())
	entries, err := os.ReadDir(dir)
	var jars []string
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".jar" {
			jars = append(jars, filepath.Join(dir, e.Name()))
		}
	}
	if in.cometDir != "" {
		jars = append(jars, cometJar(in.cometDir))
	}
	return jars, err
}

// nameAfter returns a file name that changes with the given files and with jvm.StartupFiles.
func (in *Installation) nameAfter(files []string, extension string) (string, error) {
	digest := sha256.New()
	for _, input := range jvm.StartupFiles() {
		_, _ = digest.Write(input.Data)
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return "", err
		}
		_, _ = fmt.Fprintln(digest, file, info.Size(), info.ModTime().UnixNano())
	}
	return fmt.Sprintf("%s-%x%s", in.Version, digest.Sum(nil)[:8], extension), nil
}

// checkShadowing verifies that the configuration directory can follow the jars on the class path.
// The JVM uses a class cache only if the class path starts with the cached jars.
func (in *Installation) checkShadowing(jars []string) error {
	conf, _ := os.ReadDir(in.Env["SPARK_CONF_DIR"]) // it need not exist
	if len(conf) == 0 {
		return nil
	}
	for _, jar := range jars {
		r, err := zip.OpenReader(jar)
		if err != nil {
			return fmt.Errorf("read %s: %w", jar, err)
		}
		_ = r.Close() // the index stays in memory
		for _, f := range r.File {
			top, _, _ := strings.Cut(f.Name, "/")
			if slices.ContainsFunc(conf, func(e os.DirEntry) bool { return e.Name() == top }) {
				return fmt.Errorf("%s would hide %s in the configuration directory", jar, top)
			}
		}
	}
	return nil
}

// PrepareClassCache writes the input of CreateClassCache or CreateBytecode to the empty directory dir.
func (in *Installation) PrepareClassCache(dir string) error {
	for _, file := range jvm.StartupFiles() {
		path := filepath.Join(dir, file.Name)
		if err := os.WriteFile(path, file.Data, 0o644); err != nil { //nolint:gosec // another account runs them
			return err
		}
	}
	return nil
}

// CreateClassCache runs a local job with SQL, PySpark, Spark Connect, the UI, encryption and Hive in the prepared
// directory dir, and caches the classes that it loaded. The job listens only on loopback. No application contributes
// to the class cache. It takes about a minute of CPU time, at the lowest priority, and returns the path of a file in
// dir. configure is as for Load.
func (in *Installation) CreateClassCache(ctx context.Context, dir string, configure func(*exec.Cmd)) (string, error) {
	const classes, stubs, cache = "classes.txt", "stubs", "classes.jsa"
	// The site's configuration could make the job contact a metastore or write an event log.
	env := maps.Clone(in.Env)
	maps.Copy(env, Env{
		"SPARK_CONF_DIR": dir, "HADOOP_CONF_DIR": dir, "YARN_CONF_DIR": dir,
		"SPARK_LOCAL_DIRS": dir, "SPARK_LOCAL_IP": "127.0.0.1",
	})
	delete(env, "PYSPARK_DRIVER_PYTHON") // it may name a notebook server
	env["TMPDIR"] = dir
	env["JAVA_TOOL_OPTIONS"] = fmt.Sprintf(`%s -Djava.io.tmpdir="%s"`, env["JAVA_TOOL_OPTIONS"], dir)
	forComet := in.trainComet(env)
	// Hearth's jar comes last, as in a job, because its UI filter for Spark 3 must not hide that of Spark 4.
	env["SPARK_DIST_CLASSPATH"] = strings.TrimPrefix(env["SPARK_DIST_CLASSPATH"]+":"+jvm.AgentJarName, ":")
	train := []string{
		filepath.Join(in.Home, "bin", "spark-submit"), "--master", "local",
		"--driver-java-options", "-XX:TieredStopAtLevel=1 -XX:DumpLoadedClassList=" + classes,
	}
	train = slices.Concat(train, forComet, []string{"--class", jvm.Training, "spark-internal", "a", "b"})
	if err := runNice(ctx, train, env, dir, configure); err != nil {
		return "", err
	}
	if err := in.excludeUnsafeClasses(dir, classes, stubs); err != nil {
		return "", err
	}
	// The class path starts with an empty entry, which stands for the working directory. Unlike an entry that names
	// the directory, it does not become part of the class path that the cache requires of its users.
	dump := []string{
		in.Java, "-Xmx1g", "-cp", ":" + in.cachedClassPath(), "-Xshare:dump",
		"-Djava.security.properties=../" + jvm.UnsignedJars,
		"-XX:SharedClassListFile=../" + classes, "-XX:SharedArchiveFile=../" + cache,
	}
	if err := runNice(ctx, dump, env, filepath.Join(dir, stubs), configure); err != nil {
		return "", err
	}
	check := slices.Concat([]string{in.Java, "-Xmx1g", "-cp", in.cachedClassPath(), "-Xshare:on"},
		classCacheOptions(cache), []string{"-version"})
	if err := runNice(ctx, check, env, dir, configure); err != nil {
		return "", err
	}
	return filepath.Join(dir, cache), nil
}

// runNice runs a program at the lowest priority.
func runNice(ctx context.Context, argv []string, env Env, dir string, configure func(*exec.Cmd)) error {
	args := append([]string{"-n", "19"}, argv...)
	cmd := exec.CommandContext(ctx, "nice", args...) //nolint:gosec // the operator's installation
	cmd.Env, cmd.Dir, cmd.WaitDelay = env.List(), dir, time.Second
	configure(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", argv[0], err, model.TrimReason(diagnose.LastLine(string(out))))
	}
	return nil
}

// classCacheOptions make a JVM use a class cache. It ignores one that is missing or does not match, and would
// say so on the application's stdout.
func classCacheOptions(path string) []string {
	return []string{"-XX:SharedArchiveFile=" + path, "-Xlog:cds*=off"}
}

// rulesOutClassCache matches the options that load an agent, that set up class data sharing or class loading
// differently, and files that could hold some. Few people run agents on a JVM with such a cache, so JVMs have had
// bugs there.
var rulesOutClassCache = regexp.MustCompile(optionStart +
	`(-javaagent:|-agentlib:|-agentpath:|-Xrun|-Xshare|-XX:[+-]?\w*(Archive|AOT)|-Djava\.system\.class\.loader=)|` +
	optionsFile)

// canShareClasses reports whether a JVM can use the installation's class cache. chosen is as for heapOptions.
func canShareClasses(j jvmSpec, chosen []string) bool {
	return len(j.classPath) == 0 && j.configuredHeapMiB() <= maxClassCacheHeapMiB &&
		!slices.ContainsFunc(chosen, rulesOutClassCache.MatchString)
}
