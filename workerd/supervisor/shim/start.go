//go:build linux

package shim

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"
)

// start forks and executes c's program with its user, directory and cgroup, and returns after the exec. Any step may
// block for as long as a file system does.
func start(c Command) Result {
	program, failure := resolveAsUser(c)
	if failure.Reason != "" {
		return failure
	}
	// Within one session, a process could join the process group of another user, or send it SIGCONT.
	sys := &syscall.SysProcAttr{
		Setsid: c.User != nil, Setpgid: c.User == nil, Pdeathsig: syscall.SIGKILL, Credential: c.User,
	}
	leave, err := enterCgroup(c.Files[minFiles:], sys)
	defer leave()
	if err != nil {
		return failed(SpawnFailed, "enter cgroup: "+err.Error())
	}
	pid, err := syscall.ForkExec(program, c.Argv, &syscall.ProcAttr{
		Dir: c.Dir, Env: c.Env, Files: []uintptr{0, uintptr(c.Files[0]), uintptr(c.Files[1])}, Sys: sys,
	})
	if err != nil {
		return execFailure(program, c, err)
	}
	return Result{PID: pid}
}

// resolve checks the working directory and finds the program.
func resolve(c Command) (program string, failure Result) {
	if _, err := os.Stat(c.Dir + "/."); err != nil {
		return "", failed(BadDirectory, "working directory "+c.Dir+": "+errors.Unwrap(err).Error())
	}
	return lookPath(c.Argv[0], c.Env, c.Dir)
}

// lookPath is like exec.LookPath but uses the child's PATH and working directory.
func lookPath(word string, env []string, dir string) (program string, failure Result) {
	absolute := func(name string) string {
		if path.IsAbs(name) {
			return name
		}
		return path.Join(dir, name)
	}
	if strings.Contains(word, "/") {
		return absolute(word), checkProgram(absolute(word))
	}
	failure = failed(CommandNotFound, strconv.Quote(word)+" is not in the PATH of the process")
	if strings.Contains(word, " ") {
		failure = failed(CommandNotFound, strconv.Quote(word)+" is not a program; put sh -c before a shell command")
	}
	for _, in := range pathOf(env) {
		candidate := path.Join(absolute(in), word) // an empty element is the current directory
		switch f := checkProgram(candidate); {
		case f.Reason == "":
			return candidate, f
		case f.Reason != CommandNotFound && failure.Reason == CommandNotFound: // report the first unusable match
			failure = f
		}
	}
	return "", failure
}

func pathOf(env []string) []string {
	list := ""
	for _, kv := range env {
		if value, ok := strings.CutPrefix(kv, "PATH="); ok {
			list = value
		}
	}
	if list == "" {
		return nil
	}
	return strings.Split(list, ":")
}

// checkProgram returns the zero Result if name looks executable.
func checkProgram(name string) Result {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR):
		return failed(CommandNotFound, name+" does not exist")
	case err != nil:
		return failed(NotExecutable, err.Error())
	case !info.Mode().IsRegular():
		return failed(NotExecutable, name+" is not a regular file")
	case info.Mode().Perm()&0o111 == 0:
		return failed(NotExecutable, name+" has no execute permission")
	}
	return Result{}
}

// execFailure translates an exec error for a program that is known to exist.
func execFailure(program string, c Command, err error) Result {
	switch {
	case errors.Is(err, syscall.ENOENT):
		return failed(CommandNotFound, program+": its interpreter does not exist")
	case errors.Is(err, syscall.ENOEXEC):
		return failed(NotExecutable, program+": invalid executable format (wrong architecture or missing #! line)")
	case errors.Is(err, syscall.EACCES):
		return failed(NotExecutable, program+": permission denied")
	case errors.Is(err, syscall.E2BIG):
		return failed(SpawnFailed, program+": command line and environment are too long")
	case errors.Is(err, syscall.EPERM) && c.User != nil:
		uid := strconv.Itoa(int(c.User.Uid))
		return failed(SpawnFailed, program+": the supervisor may not run programs as user "+uid)
	}
	return failed(SpawnFailed, program+": "+err.Error())
}
