//go:build linux

package account

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

var (
	// inheritedVariable matches the variables that describe the host's locale, software and devices.
	inheritedVariable = regexp.MustCompile(`^(LANG|LANGUAGE|LC_.*|TZ|SHELL|LD_LIBRARY_PATH` +
		`|SSL_CERT_(FILE|DIR)|KRB5_CONFIG` +
		`|(JAVA|HADOOP|CUDA|R)_HOME|(HADOOP|YARN)_CONF_DIR|JAVA_TOOL_OPTIONS|(PY)?SPARK_.*` +
		`|(REQUESTS|CURL)_CA_BUNDLE|(OMP|MKL|OPENBLAS)_NUM_THREADS|JDK_JAVA_OPTIONS|HADOOP_CLASSPATH` +
		`|PYTHON(PATH|HOME)|VIRTUAL_ENV|CONDA_PREFIX` +
		`|(CUDA|NVIDIA|HIP|ROCR)_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|CUDA_DEVICE_ORDER)$`)
	proxyVariable = regexp.MustCompile(`(?i)^(http|https|ftp|all|no)_proxy$`)
)

// Environ returns the part of the worker's environment that processes inherit. Under other accounts that
// is an allow-list, because any variable of root's could hold a credential.
func (a *Accounts) Environ(own []string) []string {
	if a == nil {
		return own
	}
	var out []string
	for _, kv := range own {
		switch name, value, _ := strings.Cut(kv, "="); {
		case name == "PATH": // an inaccessible entry would turn "not found" into "permission denied"
			accessible := slices.DeleteFunc(filepath.SplitList(value), a.jobs.CannotEnter)
			out = append(out, "PATH="+strings.Join(accessible, ":"))
		case a.inPassEnv(name), strings.HasPrefix(name, "_SPARK_SSL_RPC_"): // the latter exist only to be inherited
			out = append(out, kv)
		case proxyVariable.MatchString(name):
			out = append(out, name+"="+config.WithoutCredentials(value))
		case inheritedVariable.MatchString(name) && !looksSecret(kv):
			out = append(out, kv)
		}
	}
	return out
}

// looksSecret reports whether model.Redact would mask a part of NAME=VALUE.
func looksSecret(kv string) bool { return model.Redact([]string{kv})[0] != kv }

func (a *Accounts) inPassEnv(name string) bool {
	return slices.ContainsFunc(a.conf.PassEnv, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // a malformed pattern matches nothing
		return ok
	})
}

// Withheld returns the names of the variables that Environ drops or changes.
func (a *Accounts) Withheld(own []string) (names []string) {
	inherited := a.Environ(own)
	for _, kv := range own {
		if name, _, _ := strings.Cut(kv, "="); name != "PATH" && !slices.Contains(inherited, kv) {
			names = append(names, name)
		}
	}
	return names
}
