package install

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/spark/launch"
)

const (
	defaultSparkHome = "/opt/spark"
	noGroup          = 65534
	programTimeout   = time.Minute
)

// findSpark returns the absolute paths of the named installations, or else of one in a usual place.
func (in *installer) findSpark() (homes []string, err error) {
	named := in.SparkHomes
	for _, home := range []string{launch.ParseEnv(in.Env)["SPARK_HOME"], defaultSparkHome} {
		if len(named) == 0 && launch.VersionIn(home) != "" {
			named = []string{home}
		}
	}
	for _, home := range named {
		home, err = filepath.Abs(home)
		if err != nil {
			return nil, err
		}
		homes = append(homes, home)
	}
	return homes, nil
}

func (in *installer) findUV(ctx context.Context) string {
	path, _ := in.probe(ctx, in.jobEnv(), "command -v uv")
	if !filepath.IsAbs(path) {
		return ""
	}
	return path
}

// jobEnv returns the variables with which jobs find their programs.
func (in *installer) jobEnv() (env []string) {
	for name, value := range launch.ParseEnv(in.daemonEnv) {
		inherited := slices.Contains([]string{
			"PATH", "JAVA_HOME", "PYSPARK_PYTHON", "SSL_CERT_FILE", "SSL_CERT_DIR",
		}, name)
		if inherited || !in.Layout.root() {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// asJob makes a command see the host as a job does. Root must not run what a user may have installed.
func (in *installer) asJob(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if jobs := in.Layout.jobs; jobs != nil { // without its group, which users' accounts do not have
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: jobs.Uid, Gid: noGroup}
	}
}

// probe runs a shell command as a job, and returns its output and whether it succeeded.
func (in *installer) probe(ctx context.Context, env []string, script string, args ...string) (string, bool) {
	ctx, cancel := context.WithTimeout(ctx, programTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", script, "sh"}, args...)...)
	cmd.Env, cmd.Dir, cmd.WaitDelay = append([]string{}, env...), "/", time.Second
	in.asJob(cmd)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err == nil
}

func (in *installer) checkSoftware(ctx context.Context) {
	var usable []*launch.Installation
	if len(in.worker.Spark.Homes) == 0 {
		in.warn("Spark", "not found, so this worker runs only other work: "+
			"install Java 17 and unpack Spark in %s or pass --spark-home, "+
			"then run hearth cluster install", defaultSparkHome)
	}
	for _, home := range in.worker.Spark.Homes {
		if spark := in.checkSpark(ctx, home); spark != nil {
			usable = append(usable, spark)
		}
	}
	in.checkPython(ctx, usable)
}

func (in *installer) checkWheels(ctx context.Context) {
	if dir := in.worker.Worker.Python.Index; filepath.IsAbs(dir) {
		if _, ok := in.probe(ctx, nil, `set -- "$1"/*.whl; test -r "$1"`, dir); !ok {
			in.warn("uv", "jobs can read no wheel in %s, so --requirements will not work: "+
				"copy the wheels there, for all users", dir)
		}
	}
}
