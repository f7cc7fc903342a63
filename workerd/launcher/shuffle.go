//go:build linux

package launcher

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/proclog"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// ShuffleName is the shuffle service's subdirectory, and the start of its key in the supervisor.
const ShuffleName = "shuffle-service"

// shuffleStateDir is the subdirectory that the service writes to.
const shuffleStateDir = "state"

// ShuffleService is the external shuffle service of a worker.
type ShuffleService struct {
	// Request starts the service. Its key changes with the configuration.
	Request supervisor.StartRequest

	dir      *workdir.Dir
	accounts *account.Accounts
	user     *account.Account
	files    []model.File
}

// ShuffleService returns the shuffle service of the first Spark installation. It serves the
// executors of all installations, so it gets the CPU weight and task limit of half of the worker's cores.
func (l *Launcher) ShuffleService(port, workerCores int) *ShuffleService {
	in, dir := l.Spark.Installed[0], filepath.Join(l.Dir.Path(), ShuffleName)
	user := l.Accounts.Shuffle()
	conf := launch.Shuffle{Port: port, Dir: dir, TempDir: l.Dir.TempPath(ShuffleName, user), WorkDir: l.Dir.Path()}
	p := in.ShuffleService(conf, l.Spark.Node)
	env := launch.ParseEnv(user.Environ(in.Env.List()))
	maps.DeleteFunc(env, func(name, _ string) bool { return strings.HasPrefix(name, envPrefix) })
	maps.Copy(env, p.Env)
	env[supervisor.EnvWorkerID] = string(l.Worker)
	env[supervisor.EnvAppID] = ShuffleName
	env[supervisor.EnvExecutorID] = "0"
	digest := sha256.Sum256(fmt.Append(nil, in.Version, p.Argv, env.List(), p.Files))
	request := supervisor.StartRequest{
		Key:    fmt.Sprintf("%s/%x", ShuffleName, digest[:4]),
		Argv:   p.Argv,
		Env:    env.List(),
		Dir:    filepath.Join(dir, shuffleStateDir),
		Stdout: filepath.Join(dir, "stdout"),
		Stderr: filepath.Join(dir, "stderr"),
		Header: header(p.Argv),
		RunAs:  l.Accounts.Credentials(user),
		Cores:  (workerCores + 1) / 2,
	}
	return &ShuffleService{Request: request, dir: l.Dir, accounts: l.Accounts, user: user, files: p.Files}
}

// Prepare creates the service's files before each start. It keeps the recovery database.
func (s *ShuffleService) Prepare() error {
	root := s.dir.Root()
	errs := []error{
		s.accounts.Provision(s.user), root.MkdirAll(ShuffleName, 0o700), root.Chmod(ShuffleName, account.TraverseMode),
		s.dir.RemoveTemp(workdir.LaunchOf(ShuffleName)), s.dir.CreateTemp(ShuffleName, s.user),
	}
	if s.user != nil { // the service cannot use what it wrote under another account
		for _, name := range []string{shuffleStateDir, "stdout", "stderr"} {
			name = filepath.Join(ShuffleName, name)
			if info, err := root.Lstat(name); err == nil && jobfile.UID(info) != s.user.UID {
				errs = append(errs, dirtree.Remove(root, name))
			}
		}
	}
	state := filepath.Join(ShuffleName, shuffleStateDir)
	errs = append(errs, root.MkdirAll(state, 0o700))
	if s.user != nil {
		errs = append(errs, root.Lchown(state, s.user.UID, s.user.GID))
	}
	for _, f := range s.files {
		name := filepath.Join(ShuffleName, f.Name)
		errs = append(errs, root.WriteFile(name, f.Data, 0o600), root.Chmod(name, fs.FileMode(f.Mode)))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("prepare %s: %w", filepath.Dir(s.Request.Stderr), err)
	}
	return nil
}

// Cause returns the line of the service's log that best explains its exit, or "".
func (s *ShuffleService) Cause() string {
	logs := proclog.JVMTails(s.dir, ShuffleName)
	return jobfile.SanitizeLine(cmp.Or(diagnose.LastLine(logs.Stderr), diagnose.LastLine(logs.Stdout)))
}
