package install

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/standalone"
	workerhost "github.com/hearthd/hearth/workerd/host"
)

const (
	// commonJava is the oldest Java for Spark 4, and the newest for Spark 3.
	commonJava = 17
	// sparkProcessMiB is Spark's default heap and memory overhead, for a driver or an executor.
	sparkProcessMiB = 1024 + 384
	// hadoopLogin has a main method that looks up the current user, as every driver and executor does first.
	hadoopLogin = "org.apache.hadoop.security.UserGroupInformation"
)

var (
	javaVersion   = regexp.MustCompile(`version "(?:1\.)?(\d+)`)
	missingHadoop = regexp.MustCompile(`(ClassNotFoundException|NoClassDefFoundError): org.(apache.hadoop|slf4j)`)
)

// checkSpark returns nil if the installation is unusable.
func (in *installer) checkSpark(ctx context.Context, home string) *launch.Installation {
	if path := in.firstUnreadable(ctx, home); path != "" {
		in.fail("Spark", "jobs cannot read %s: run chmod -R a+rX %s, and keep it out of private directories",
			path, home)
		return nil
	}
	spark, err := launch.Load(ctx, home, in.jobEnv(), in.asJob)
	if err != nil {
		in.fail("Spark", "%v", err)
		return nil
	}
	java := in.checkJava(ctx, spark)
	if java == 0 || !in.checkStart(ctx, spark, java) {
		return nil
	}
	isSpark4 := func(home string) bool { return !isSpark3(launch.VersionIn(home)) }
	if slices.ContainsFunc(in.worker.Spark.Homes, isSpark4) {
		in.ok("Spark", "%s in %s", spark.Version, home)
	} else {
		in.warn("Spark", "%s in %s cannot run Spark Connect: for notebooks, add Spark 4 with another --spark-home",
			spark.Version, home)
	}
	in.checkOwner(spark.Home)
	if isSpark3(spark.Version) && java > commonJava {
		in.warn("Java", "%s is Java %d, which Spark %s does not support: %s",
			spark.Java, java, spark.Version, fixJava(spark))
	} else {
		in.ok("Java", "%d in %s", java, spark.Java)
	}
	settings := standalone.Read(standalone.Worker, spark.Env, os.Open)
	spark.DefaultLocalDirs = settings.Get("spark.local.dir")
	in.checkLocalDirs(ctx, spark.LocalDirs())
	if home == in.worker.Spark.Homes[0] { // the worker takes its capacity from the first
		in.checkCapacity(settings)
	}
	return spark
}

func isSpark3(version string) bool { return strings.HasPrefix(version, "3.") }

// firstUnreadable returns a path that jobs need and cannot read, or "". Java skips such a jar without an error.
func (in *installer) firstUnreadable(ctx context.Context, home string) string {
	var paths []string
	for _, dir := range []string{"jars", "python/lib"} {
		entries, _ := os.ReadDir(filepath.Join(home, dir)) // launch.Load reports missing jars
		for _, e := range entries {
			paths = append(paths, filepath.Join(home, dir), filepath.Join(home, dir, e.Name()))
		}
	}
	path, _ := in.probe(ctx, nil, `for path; do test -r "$path" || { echo "$path"; exit; }; done`, paths...)
	return path
}

func fixJava(spark *launch.Installation) string {
	return "install Java 17, or set JAVA_HOME in " + filepath.Join(spark.Env["SPARK_CONF_DIR"], "spark-env.sh")
}

// checkJava returns the major version of Java, or 0 if it is unusable.
func (in *installer) checkJava(ctx context.Context, spark *launch.Installation) int {
	out, ok := in.probe(ctx, spark.Env.List(), `"$1" -version`, spark.Java)
	match := javaVersion.FindStringSubmatch(out)
	if !ok || match == nil {
		in.fail("Java", "jobs cannot run %s (%.200q): %s", spark.Java, out, fixJava(spark))
		return 0
	}
	major, _ := strconv.Atoi(match[1]) // it has only digits
	if major < commonJava && !isSpark3(spark.Version) {
		in.fail("Java", "%s is Java %d, which is too old for Spark %s: %s",
			spark.Java, major, spark.Version, fixJava(spark))
		return 0
	}
	return major
}

// checkStart starts a JVM with Spark's own script, as the shuffle service does. Version numbers cannot tell whether
// that works: the newest usable Java depends on the Hadoop in the installation.
func (in *installer) checkStart(ctx context.Context, spark *launch.Installation, java int) bool {
	script := filepath.Join(spark.Home, "bin", "spark-class")
	out, ok := in.probe(ctx, spark.Env.List(), `"$1" "$2"`, script, hadoopLogin)
	switch {
	case ok:
	case strings.Contains(out, "getSubject"):
		in.fail("Java", "%s is Java %d, which is too new for Spark %s: %s",
			spark.Java, java, spark.Version, fixJava(spark))
	case missingHadoop.MatchString(out):
		in.fail("Spark", "%s lacks Hadoop's jars: "+
			"unpack a release that has them, or set SPARK_DIST_CLASSPATH in spark-env.sh", spark.Home)
	default:
		in.fail("Spark", "jobs cannot run %s (%.200q): "+
			"it needs bash, permission to execute, a complete release and valid Java options",
			script, diagnose.LastLine(out))
	}
	return ok
}

// checkLocalDirs checks the directories for shuffle and spill files. Workers skip those that fail.
func (in *installer) checkLocalDirs(ctx context.Context, dirs []string) {
	failures := map[string]error{}
	for _, dir := range dirs {
		parent := closestExisting(dir)
		if err := checkWritable(parent); err != nil {
			failures[dir] = err
		} else if _, ok := in.probe(ctx, nil, `cd "$1"`, parent); !ok {
			failures[dir] = errors.New("jobs cannot enter " + parent)
		}
	}
	report := in.fail
	if slices.ContainsFunc(dirs, func(dir string) bool { return failures[dir] == nil }) {
		report = in.warn
	}
	for _, dir := range dirs {
		if err := failures[dir]; err != nil {
			report("disk", "Spark cannot use %s (%v): correct that, or change SPARK_LOCAL_DIRS or spark.local.dir",
				dir, err)
		}
	}
}

// checkCapacity warns if a job with default settings would wait forever in a cluster of only this worker.
func (in *installer) checkCapacity(settings *standalone.Settings) {
	conf, machine := in.worker.Worker, workerhost.Local()
	// The worker does not start with an invalid value, and says why.
	legacyCores, _ := strconv.Atoi(settings.Get("SPARK_WORKER_CORES"))
	legacyMiB, _ := model.ParseMemory(settings.Get("SPARK_WORKER_MEMORY"))
	cores := machine.Cores(cmp.Or(conf.Cores, legacyCores)).Value
	memory, err := machine.MemoryMiB(cmp.Or(conf.MemoryMiB, legacyMiB))
	small := cores < 2 || memory.Value < 2*sparkProcessMiB
	if err == nil && small {
		in.warn("size", "a Spark driver and its executor each need a core and %d MiB by default, "+
			"and this worker offers %d and %d MiB: use more or larger hosts, or set cores and memory in %s",
			sparkProcessMiB, cores, memory.Value, in.Layout.configFile(tlsconf.RoleWorker))
	}
}

// checkOwner warns if an account can change the Spark that all users run. Root's tar keeps the UID in the
// tarball, which may be that of any user here.
func (in *installer) checkOwner(home string) {
	_ = filepath.Walk(home, func(path string, info fs.FileInfo, err error) error {
		if err == nil && othersCanChange(info) {
			in.warn("Spark", "another account can change %s, and so run code as every user: "+
				"run chown -R %d %s && chmod -R o-w %[3]s",
				path, os.Geteuid(), home)
			return fs.SkipAll
		}
		return nil
	})
}

func othersCanChange(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || info.Mode()&fs.ModeSymlink != 0 {
		return false
	}
	foreignUID := stat.Uid != 0 && int(stat.Uid) != os.Geteuid()
	return foreignUID || info.Mode()&0o002 != 0
}
