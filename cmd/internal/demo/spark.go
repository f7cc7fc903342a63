package demo

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/config"
)

// findSparkHomes returns absolute paths, because the daemons run in the demo's directory. All errors
// match ErrUsage.
func findSparkHomes(source string, homes ...string) ([]string, error) {
	var out []string
	for _, home := range homes {
		path, err := filepath.Abs(home)
		if err == nil {
			_, err = os.Stat(filepath.Join(path, "bin", "spark-submit"))
		}
		if err != nil {
			return nil, usagef("%s %s: must be a Spark installation: %w", source, home, err)
		}
		out = append(out, path)
	}
	return out, nil
}

// printPySparkDir does not import PySpark, which would take a second.
const printPySparkDir = `import importlib.util as u; print(u.find_spec("pyspark").submodule_search_locations[0])`

// FindSpark sets c.Env and c.SparkHomes from the user's environment. It needs c.Exe. Spark is in SPARK_HOME, or else in
// the packages of the Python that jobs get. The advice has a sentence for each thing that the user has yet to install.
// The error matches ErrUsage.
func (c *Config) FindSpark(ctx context.Context, env []string) (advice []string, err error) {
	// Spark would otherwise listen on the address of the host's name.
	c.Env = append(slices.Clone(env), "SPARK_LOCAL_IP=127.0.0.1")
	paths := c.searchPaths(env)
	path := paths[0]
	if home := config.Getenv(env, "SPARK_HOME"); home != "" {
		c.SparkHomes, err = findSparkHomes("SPARK_HOME", home)
		if err != nil {
			return nil, err
		}
	} else {
		for _, candidate := range paths {
			if home := pySparkHome(ctx, append(slices.Clone(env), "PATH="+candidate)); home != "" {
				path, c.SparkHomes = candidate, []string{home}
				break
			}
		}
	}
	c.Env = append(c.Env, "PATH="+path)
	switch {
	case len(c.SparkHomes) == 0:
		advice = append(advice, "Spark is not installed, so only other commands can run. "+
			"Install it, and start hearth dev again:\n\n  pip install 'pyspark[connect]==4.1.*' 'pandas<3' uv")
	case lookPath("uv", c.Env) == "":
		advice = append(advice, "--requirements needs uv. To use it, run pip install uv, and start hearth dev again.")
	}
	if config.Getenv(env, "JAVA_HOME") == "" && lookPath("java", env) == "" {
		advice = append(advice, "Spark needs Java 17 or 21, such as the package openjdk-17-jre-headless.")
	}
	return advice, nil
}

// searchPaths returns the values of PATH that the cluster could get, best first. If c.Exe is in a virtual environment,
// they all have its bin directory, where pip puts uv. That directory's Python is the first choice, unless the user has
// activated another environment.
func (c *Config) searchPaths(env []string) []string {
	bin, path := filepath.Dir(c.Exe), config.Getenv(env, "PATH")
	switch {
	case !exists(filepath.Join(bin, "..", "pyvenv.cfg")):
		return []string{path}
	case path == "": // an empty entry would mean the current directory
		return []string{bin}
	case config.Getenv(env, "VIRTUAL_ENV") != "":
		return []string{path + ":" + bin, bin + ":" + path}
	}
	return []string{bin + ":" + path, path + ":" + bin}
}

// pySparkHome returns "" if Python lacks PySpark, or has only pyspark-client, which comes without the jars.
func pySparkHome(ctx context.Context, env []string) string {
	python := cmp.Or(config.Getenv(env, "PYSPARK_PYTHON"), "python3")
	if !strings.Contains(python, "/") {
		python = lookPath(python, env)
	}
	cmd := exec.CommandContext(ctx, python, "-c", printPySparkDir)
	// Python imports from its working directory, and other users may be able to write to the current one.
	cmd.Env, cmd.Dir = env, "/"
	out, err := cmd.Output()
	home := strings.TrimSpace(string(out))
	if err != nil || !exists(filepath.Join(home, "jars")) {
		return ""
	}
	return home
}
