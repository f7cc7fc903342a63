package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/python/uv"
)

const installUV = "put a current uv in /usr/local/bin, then run hearth cluster install"

func (in *installer) uvTool() uv.Tool {
	return uv.Tool{Path: cmp.Or(in.worker.Worker.Python.UV, "uv"), Index: in.worker.Worker.Python.Index}
}

// checkPython reports ok only if Python functions will run on each installation of Spark.
func (in *installer) checkPython(ctx context.Context, sparks []*launch.Installation) {
	// Old releases lack that flag.
	const script = `"$1" pip compile --excludes /dev/null --help >/dev/null && "$1" --version`
	uvVersion, hasUV := in.probe(ctx, in.jobEnv(), script, in.uvTool().Path)
	for _, spark := range sparks {
		in.checkPySpark(ctx, spark, hasUV)
	}
	if len(sparks) == 0 {
		if version, ok := in.probe(ctx, in.jobEnv(), "python3 --version"); ok {
			in.ok("Python", "%s", version)
		} else {
			in.warn("Python", "jobs cannot run it: install python3 for all users")
		}
	}
	if hasUV {
		in.ok("uv", "%s", uvVersion)
		in.checkWheels(ctx)
		in.checkUVIsTrusted(ctx)
	} else {
		in.warn("uv", "jobs cannot run it, so --requirements will not work: %s", installUV)
	}
}

// checkUVIsTrusted warns of a uv or of wheels that a root worker will refuse.
func (in *installer) checkUVIsTrusted(ctx context.Context) {
	if in.Layout.jobs == nil {
		return
	}
	tool := in.uvTool()
	if !filepath.IsAbs(tool.Path) {
		tool.Path = in.findUV(ctx)
	}
	err := python.CheckTool(tool, in.worker.Worker.MinUID)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // checkWheels has reported that
		in.warn("uv", "--requirements will not work, because all users run these files: %v", err)
	}
}

func (in *installer) checkPySpark(ctx context.Context, spark *launch.Installation, hasUV bool) {
	python := spark.DefaultPython(os.Open)
	env := slices.Concat(spark.Env.List(), in.jobProxy())
	version, ok := in.probe(ctx, env, `"$1" --version`, python)
	if !ok {
		in.warn("Python", "jobs cannot run it, so PySpark will fail: install python3 for all users")
		return
	}
	if oldest := uv.OldestPython(spark.Version); release.Compare(version, oldest) < 0 {
		in.warn("Python", "%s is too old for Spark %s: install Python %s or later, and set PYSPARK_PYTHON in %s",
			version, spark.Version, oldest, filepath.Join(spark.Env["SPARK_CONF_DIR"], "spark-env.sh"))
		return
	}
	missing, err := in.runPython(ctx, env, uv.FindMissing(python, spark.Version))
	names := strings.Join(uv.MissingNames(missing), ", ")
	switch {
	case err != nil:
		in.warn("Python", "jobs cannot list the packages of %s: %v", python, err)
	case names == "":
		in.uninstallable[spark.Version] = nil
		in.ok("Python", "%s, with the packages that Spark %s needs", version, spark.Version)
	case !in.worker.Worker.Python.SparkPackages:
		in.warn("Python", "%s lacks %s, and worker.pyspark_packages is false, so Python UDFs will fail "+
			"unless jobs list them in --requirements: install them on this host", version, names)
	case !hasUV:
		in.warn("Python", "%s lacks %s, so Python UDFs will fail: %s", version, names, installUV)
	default:
		if _, err := in.runPython(ctx, env, in.uvTool().CheckSupplement(python, missing)); err != nil {
			in.uninstallable[spark.Version] = uv.MissingNames(missing)
			in.warn("Python", "%s lacks %s, and the worker cannot install them, "+
				"so Python UDFs may fail: run this command with "+
				"https_proxy set, or pass --python-index to hearth cluster renew (%v)", version, names, err)
		} else {
			in.uninstallable[spark.Version] = nil
			in.ok("Python", "%s; the worker adds %s for Spark %s", version, names, spark.Version)
		}
	}
}

// savePythonFailures passes the results of checkPySpark to the worker, so that "hearth status" agrees with them.
func (in *installer) savePythonFailures() {
	dir := in.Layout.dataDir(tlsconf.RoleWorker)
	for spark, names := range in.uninstallable {
		var err error
		if len(names) > 0 {
			err = datadir.Prepare(dir)
		}
		if err == nil {
			err = python.SaveFailure(dir, spark, names)
		}
		if err != nil {
			in.warn("Python", "hearth status may not show the result of this check: %v", err)
		}
	}
}

// runPython runs c as a job in a temporary directory, and returns its stdout.
func (in *installer) runPython(ctx context.Context, env []string, c uv.Command) (string, error) {
	dir, err := os.MkdirTemp("/tmp", "hearth-python-") // jobs may not reach root's TMPDIR
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	for name, text := range c.Files {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.WriteFile(path, []byte(text), 0o600), in.giveToJobs(path))
	}
	if err := errors.Join(err, in.giveToJobs(dir)); err != nil {
		return "", err
	}
	const script = `cd "$1"; shift; "$@" 2>stderr || { cat stderr; false; }`
	env = append(slices.Clip(env), "UV_CACHE_DIR="+filepath.Join(dir, "cache"), "NO_COLOR=1")
	out, ok := in.probe(ctx, env, script, append([]string{dir}, c.Argv...)...)
	if !ok {
		message, _ := uv.Failure(out)
		return "", errors.New(cmp.Or(message, fmt.Sprintf("no result within %s", programTimeout)))
	}
	return out, nil
}

func (in *installer) giveToJobs(path string) error {
	if jobs := in.Layout.jobs; jobs != nil {
		return os.Chown(path, int(jobs.Uid), int(jobs.Gid))
	}
	return nil
}
