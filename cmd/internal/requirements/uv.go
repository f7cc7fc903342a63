package requirements

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/hearthd/hearth/model"
)

// maxErrorLines bounds what an error quotes of a failed build, whose cause is at the end.
const maxErrorLines = 25

// findUV prefers the uv that was installed with Hearth's wheel, whose environment need not be activated.
func findUV() (string, error) {
	self, _ := os.Executable()
	if self, err := filepath.EvalSymlinks(self); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), "uv")); err == nil {
			return path, nil
		}
	}
	path, err := exec.LookPath("uv")
	if err != nil {
		return "", errors.New("sending a Python project needs uv on this machine; install it with `pip install uv`")
	}
	return path, nil
}

// uv runs uv in dir with further variables, and returns its stdout.
func (r *Reader) uv(ctx context.Context, dir string, args []string, env ...string) (string, error) {
	if r.Python == "" {
		return r.runUV(ctx, dir, args, env)
	}
	stdout, err := r.runUV(ctx, dir, args, append(slices.Clip(env), "UV_PYTHON="+r.Python))
	if err == nil {
		return stdout, nil
	}
	// Perhaps only the workers have that version. A lock and a pure wheel are the same with any other.
	if stdout, otherErr := r.runUV(ctx, dir, args, env); otherErr == nil {
		return stdout, nil
	}
	return "", err
}

func (r *Reader) runUV(ctx context.Context, dir string, args, env []string) (string, error) {
	path, err := findUV()
	if err != nil {
		return "", err
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, path, append([]string{"--color=never"}, args...)...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, slices.Concat(r.Env, env), &stderr
	cmd.WaitDelay = time.Second // a build backend may outlive an interrupted uv
	stdout, err := cmd.Output()
	if err != nil {
		lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
		tail := strings.Join(lines[max(len(lines)-maxErrorLines, 0):], "\n")
		return "", fmt.Errorf("uv %s: %w\n%s", args[0], err, model.RedactText(tail))
	}
	return string(stdout), nil
}

// export returns the locked requirements of the project in dir, or of the script that args name. It builds the local
// packages among them, whose paths are relative to the directory of the lock.
func (r *Reader) export(ctx context.Context, dir, lock string, args ...string) ([]string, error) {
	args = append([]string{"export", "--no-header", "--no-annotate", "--prune=" + clientPackage}, args...)
	text, err := r.uv(ctx, dir, args)
	if err != nil {
		return nil, err
	}
	sources, err := r.lockedSources(ctx, dir, lock, text, args)
	if err != nil {
		return nil, err
	}
	const roomForWheels = 8 << 10
	packed := model.PackHashes(strings.Join(model.RequirementLines(text), "\n"))
	if len(packed)+len(strings.Join(sources, "\n")) > model.MaxRequirementsBytes-roomForWheels {
		r.Warn("the lock has too many hashes for a job, so workers install its versions without verifying them")
		text, err = r.uv(ctx, dir, append(args, "--no-hashes"))
	}
	if err != nil {
		return nil, err
	}
	file := requirementsFile{reader: r, location: lock, base: filepath.Dir(lock), source: lockFile}
	lines, err := file.expand(ctx, text)
	if err != nil {
		return nil, err
	}
	overrides, err := lockedOverrides(lines, lock)
	return r.markLocked(slices.Concat(lines, overrides, sources)), err
}

// lockedSources returns the lines that say where the packages in export come from, which is the output of uv with args.
func (r *Reader) lockedSources(ctx context.Context, dir, lock, export string, args []string) ([]string, error) {
	lock, err := filepath.Abs(lock)
	if err != nil {
		return nil, err
	}
	packages, ok := exportedPackages(lock, export)
	if !ok { // this format is the last resort, because uv downloads each file whose index publishes no hash
		text, err := r.uv(ctx, dir, append(args, "--format=pylock.toml"))
		if err != nil {
			return nil, err
		}
		var pylock struct{ Packages []lockedPackage }
		if _, err := toml.Decode(text, &pylock); err != nil {
			return nil, fmt.Errorf("read the output of uv export: %w", err)
		}
		packages = pylock.Packages
	}
	config, err := r.uvSettings(filepath.Dir(lock))
	if err != nil {
		return nil, err
	}
	sources := bindAll(packages, config.indexes)
	if config.noIndex { // offline hosts have this setting too, and with it uv refuses every binding
		sources = append(sources, "--no-index")
	}
	return sources, nil
}
