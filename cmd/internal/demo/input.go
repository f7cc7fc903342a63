package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/config"
)

const (
	maxFilesPerTask = 16
	// minTasks makes the word count long enough for both kills. Small inputs are counted repeatedly.
	minTasks = 200

	goEnvTimeout = 10 * time.Second
	checkers     = 4
)

// input is the set of files to count, split into tasks.
type input struct {
	what  string // description for the timeline
	files []string
	// tasks holds indexes into files. Each file appears in exactly passes tasks.
	tasks  [][]int
	passes int
	// generated is the temporary directory of the files, if the demo has written them.
	generated string
}

// findInput lists the files in dir, or those of the Go distribution if dir is empty. Without Go, it
// generates files. Errors about dir match ErrUsage.
func findInput(ctx context.Context, dir string, env []string) (*input, error) {
	in := &input{what: "files of " + dir}
	suffix := ""
	if dir == "" {
		root := goRoot(ctx, env)
		if root == "" {
			return generateInput()
		}
		dir, suffix, in.what = root, ".go", ".go files of "+root
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, usagef("--input: %w", err)
	}
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Type().IsRegular() && strings.HasSuffix(path, suffix) {
			in.files = append(in.files, path)
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, usagef("list the input: %w", err)
	case len(in.files) == 0:
		return nil, usagef("no files in %s; choose another directory with --input DIR", dir)
	}
	in.tasks, in.passes = split(len(in.files))
	return in, nil
}

// generateInput writes one file for each task. Their lengths differ, so that the check notices swapped results.
func generateInput() (*input, error) {
	dir, err := os.MkdirTemp("", "hearth-demo-input-")
	if err != nil {
		return nil, fmt.Errorf("generate the input: %w", err)
	}
	in := &input{what: "generated files", generated: dir}
	for n := range minTasks {
		path := filepath.Join(dir, fmt.Sprintf("%d.txt", n))
		text := strings.Repeat("the cluster counts these words\n", 10*(n+1))
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			in.remove()
			return nil, fmt.Errorf("generate the input: %w", err)
		}
		in.files = append(in.files, path)
	}
	in.tasks, in.passes = split(len(in.files))
	return in, nil
}

// remove deletes the files if the demo has generated them.
func (in *input) remove() { _ = os.RemoveAll(in.generated) }

// goRoot returns "" if there is no Go distribution.
func goRoot(ctx context.Context, env []string) string {
	candidates := []string{config.Getenv(env, "GOROOT")}
	ctx, cancel := context.WithTimeout(ctx, goEnvTimeout)
	defer cancel()
	if path := lookPath("go", env); path != "" {
		cmd := exec.CommandContext(ctx, path, "env", "GOROOT")
		cmd.Env = env
		if out, err := cmd.Output(); err == nil {
			candidates = append(candidates, strings.TrimSpace(string(out)))
		}
	}
	for _, root := range candidates {
		if st, err := os.Stat(filepath.Join(root, "src")); root != "" && err == nil && st.IsDir() {
			// Debian installs GOROOT as a symlink.
			if path, err := filepath.EvalSymlinks(root); err == nil {
				return path
			}
		}
	}
	return ""
}

// lookPath is exec.LookPath with the PATH of env.
func lookPath(name string, env []string) string {
	for _, dir := range filepath.SplitList(config.Getenv(env, "PATH")) {
		path := filepath.Join(dir, name)
		if st, err := os.Stat(path); err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0 {
			return path
		}
	}
	return ""
}

// split distributes n files over at least minTasks tasks.
func split(n int) (tasks [][]int, passes int) {
	perTask := min(maxFilesPerTask, (n+minTasks-1)/minTasks)
	for len(tasks) < minTasks {
		passes++
		for at := 0; at < n; at += perTask {
			var t []int
			for f := at; f < min(at+perTask, n); f++ {
				t = append(t, f)
			}
			tasks = append(tasks, t)
		}
	}
	return tasks, passes
}

func (in *input) paths(task int) []string {
	out := make([]string, len(in.tasks[task]))
	for n, f := range in.tasks[task] {
		out[n] = in.files[f]
	}
	return out
}

// expected counts every file in this process.
func (in *input) expected(ctx context.Context) ([]Counts, error) {
	counts := make([]Counts, len(in.files))
	errs := make([]error, checkers)
	var joined sync.WaitGroup
	for k := range checkers {
		joined.Go(func() {
			for f := k; f < len(in.files) && ctx.Err() == nil; f += checkers {
				data, err := os.ReadFile(in.files[f])
				if err != nil {
					errs[k] = fmt.Errorf("compare: %w", err)
					return
				}
				counts[f] = expectedCounts(data)
			}
		})
	}
	joined.Wait()
	return counts, errors.Join(ctx.Err(), errors.Join(errs...))
}
