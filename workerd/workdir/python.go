//go:build linux

package workdir

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/uv"
)

// Python holds what a Launcher needs for Python environments.
type Python struct {
	uv.Tool // its Path is empty without uv
	// BootID is a part of all keys. uv does not sync its files, so those from before a power loss may be corrupt.
	BootID string
}

// FindUV returns the path of the program name if jobs can run it but not replace it. Otherwise it returns "",
// with an error if it has found one that they could replace.
func (l *Launcher) FindUV(name string) (found string, untrusted error) {
	dirs := filepath.SplitList(launch.ParseEnv(l.Environ)["PATH"])
	if filepath.IsAbs(name) {
		dirs = []string{"/"}
	}
	for _, dir := range dirs {
		path, err := filepath.EvalSymlinks(filepath.Join(dir, name))
		if err != nil || !filepath.IsAbs(path) || l.Accounts != nil && l.Accounts.jobs.cannotEnter(filepath.Dir(path)) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
			continue
		}
		if l.Accounts != nil {
			err = l.Accounts.checkTrusted(filepath.Join(dir, name))
		}
		if err == nil {
			return path, nil
		}
		untrusted = cmp.Or(untrusted, err)
	}
	return "", untrusted
}

// SparkRelease returns the release of Spark that o runs, or "".
func (l *Launcher) SparkRelease(o *wire.LaunchRequest) string {
	in, err := selectUnchanged(l.Spark.Installed, o.Spec.Require)
	if err != nil || !o.Spec.UsesSpark() { // Prepare reports the error
		return ""
	}
	return in.Version
}

// SparkPython is the interpreter that an installation of Spark uses by default.
type SparkPython struct {
	Path    string
	Release string   // of Spark
	Env     []string // what spark-env.sh may have set for it
}

// SparkPython returns the default interpreter of the installation that o runs, if there is one.
func (l *Launcher) SparkPython(o *wire.LaunchRequest, user *Account) (p SparkPython, found bool) {
	in, err := selectUnchanged(l.Spark.Installed, o.Spec.Require)
	if err != nil { // Prepare reports it
		return p, false
	}
	p = SparkPython{Path: in.DefaultPython(user.Open), Release: in.Version}
	for _, name := range []string{"PATH", "PYTHONPATH", "LD_LIBRARY_PATH"} {
		if value := in.Env[name]; value != "" {
			p.Env = append(p.Env, name+"="+value)
		}
	}
	return p, p.Path != ""
}

// Stamp returns a text that changes when one of the files or directories does, as far as the account can see.
// changed is the latest time at which that may have happened.
func (u *Account) Stamp(paths []string) (stamp string, changed time.Time) {
	var text strings.Builder
	for _, path := range paths {
		var st unix.Stat_t // stays zero for a missing path
		if f, err := u.Open(path); err == nil {
			_, _ = unix.Fstat(int(f.Fd()), &st), f.Close()
		}
		fmt.Fprintln(&text, st.Ino, st.Ctim)
		if at := time.Unix(st.Ctim.Unix()).Add(ctimeLag); at.After(changed) {
			changed = at
		}
	}
	return text.String(), changed
}

// PythonKey identifies the environment that c builds for the owner of o.
func (l *Launcher) PythonKey(o *wire.LaunchRequest, user *Account, c uv.Command) string {
	secrets := strings.Split(model.FormatSecrets(o.Spec.Secrets), ",") // by name, because keys are logged
	settings := slices.DeleteFunc(slices.Concat(o.Spec.Command.Env, secrets), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return !c.DependsOn(name)
	})
	return l.ownersKey(o, user, fmt.Sprintf("%#v %q", c, settings))
}

func (l *Launcher) ownersKey(o *wire.LaunchRequest, user *Account, what string) string {
	uid := os.Geteuid()
	if user != nil {
		uid = user.UID
	}
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d %s", l.Python.BootID, o.Owner, o.Generation, uid, what))
	return fmt.Sprintf("%s%.12x", pythonPrefix(o.Owner), digest)
}

// pythonPrefix starts the names of an owner's entries in pythonDir.
func pythonPrefix(owner string) string { return ownerDigest(owner)[:16] }

// PythonBuild is one run of uv in a new directory. The caller starts Request, and must call Close.
type PythonBuild struct {
	Request supervisor.StartRequest

	dir          *Dir
	entry, cache string
	release      func()
	kept         bool
}

// IsPythonBuild reports whether a key in the supervisor is that of a PythonBuild.
func IsPythonBuild(key string) bool { return strings.HasPrefix(key, pythonDir+"/") }

// PreparePython prepares to run c with the account, sandbox and limits of o.
func (l *Launcher) PreparePython(o *wire.LaunchRequest, user *Account, c uv.Command) (*PythonBuild, error) {
	if slices.Contains(c.Argv, l.Python.Path) { // otherwise it only lists the host's packages
		if err := l.Accounts.checkWheels(l.Python.Index); err != nil {
			return nil, err
		}
	}
	b := &PythonBuild{
		dir:   l.Dir,
		entry: filepath.Join(pythonDir, l.PythonKey(o, user, c)+"-"+rand.Text()[:8]), // an interrupted build may still be writing
		cache: filepath.Join(pythonDir, l.ownersKey(o, user, "")+cacheSuffix),        // not shared, because uv links its files
	}
	b.release = l.Dir.holdPython(o.Ref, b.entry, b.cache)
	dir, cache := filepath.Join(l.Dir.path, b.entry), filepath.Join(l.Dir.path, b.cache, ownersDir)
	cwd, temp := filepath.Join(dir, ownersDir), filepath.Join(dir, buildTempDir)
	var files []model.File
	for name, text := range c.Files {
		files = append(files, model.File{Name: name, Mode: 0o600, Data: []byte(text)})
	}
	err := l.Accounts.MkdirTrusted(filepath.Dir(dir))
	if err == nil { // the user can enter dir only after the loop
		err = errors.Join(l.Accounts.provision(user), os.MkdirAll(cwd, 0o700), writeFiles(cwd, "", files), user.give(cwd))
	}
	for _, own := range []string{temp, cache} {
		if err == nil {
			err = os.MkdirAll(own, 0o700)
		}
		if err == nil && user != nil {
			err = user.mkdirPrivate(own, nil)
		}
	}
	if err != nil {
		b.Close()
		return nil, err
	}
	cores := strconv.Itoa(max(o.Cores, 1))
	env := launch.ParseEnv(slices.Concat(user.Environ(l.Environ), o.Spec.Command.Env))
	maps.DeleteFunc(env, func(name, _ string) bool { return strings.HasPrefix(name, envPrefix) || selectsPython(name) })
	maps.Copy(env, launch.Env{
		supervisor.EnvWorkerID: string(l.Worker), supervisor.EnvAppID: b.entry, supervisor.EnvExecutorID: "0",
		"TMPDIR": temp, "UV_CACHE_DIR": cache, "UV_LINK_MODE": "hardlink", "NO_COLOR": "1",
		"UV_CONCURRENT_BUILDS": cores, "UV_CONCURRENT_INSTALLS": cores, // the default is the host's cores
	})
	b.Request = supervisor.StartRequest{
		Key: b.entry, Argv: c.Argv, Env: env.List(), Dir: cwd, Stdout: filepath.Join(cwd, "stdout"), Stderr: filepath.Join(cwd, "stderr"),
		RunAs: l.Accounts.credentials(user), Cores: o.Cores, MemoryMiB: o.MemoryMiB,
	}
	if o.Spec.EnforceMemory {
		b.Request.MemoryLimitMiB = o.MemoryMiB
	} else if o.Spec.Spark != nil {
		b.Request.MemoryLimitMiB = o.Spec.Spark.MemoryLimitMiB
	}
	if user != nil && l.Accounts.privateTemps {
		m := &b.Request.RunAs.Mounts
		m.Tmp, m.VarTmp, m.HideProcesses = temp, temp, l.Accounts.hideProcesses
		m.Keep = l.keptPaths(user, []string{l.Python.Path, l.Python.Index}, b.Request.Env)
	}
	return b, nil
}

// Output returns the end of a file of the build, such as "stdout". It is long enough to show that a lock is too large.
func (b *PythonBuild) Output(stream string) string {
	return b.dir.tail(filepath.Join(b.entry, ownersDir, stream), model.MaxPythonLockBytes+1)
}

// Keep offers the environment of a successful build to UsePython, and reserves it for app.
func (b *PythonBuild) Keep(app model.AppID) error {
	root := b.dir.root()
	err := errors.Join(dirtree.Remove(root, filepath.Join(b.entry, buildTempDir)), b.dir.recordUse(b.entry, app))
	if err == nil {
		err = root.WriteFile(filepath.Join(b.entry, readyFile), nil, 0o600)
	}
	b.kept = err == nil
	return err
}

// Close removes the directory unless Keep has succeeded.
func (b *PythonBuild) Close() {
	if !b.kept {
		_ = dirtree.Remove(b.dir.root(), b.entry) // the Cleaner tries again
	}
	b.release()
}

func selectsPython(variable string) bool {
	return variable == "PYTHONHOME" || variable == "VIRTUAL_ENV" || variable == "CONDA_PREFIX"
}

// ActivatePython returns a process's environment with the changes of venv's activate script.
func ActivatePython(environ []string, venv string) []string {
	env := launch.ParseEnv(environ)
	maps.DeleteFunc(env, func(name, _ string) bool { return selectsPython(name) })
	env["VIRTUAL_ENV"], env["PATH"] = venv, filepath.Join(venv, "bin")+":"+cmp.Or(env["PATH"], "/usr/bin:/bin")
	return env.List()
}

// AppendPythonPath returns a process's environment with dir at the end of PYTHONPATH.
func AppendPythonPath(environ []string, dir string) []string {
	env := launch.ParseEnv(environ)
	env["PYTHONPATH"] = strings.TrimPrefix(env["PYTHONPATH"]+":"+dir, ":")
	return env.List()
}
