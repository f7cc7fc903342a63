package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	widthFileBytes    = 2 << 10
	filesPerDir       = 50
	arrayIndexes      = 8
	maxRoundTrips     = 30
	distantRoundTrip  = 400 * time.Millisecond
	cleanUpPollPeriod = 100 * time.Millisecond
)

// writeFiles creates the directory name/files with n small files, of which every fifth is no Python module. Their
// content is the source code of Go's standard library, so that it compresses as a real project does.
func (w *width) writeFiles(ctx context.Context, name string, n int) error {
	const sources = `find "$(go env GOROOT)/src/" -name '*.go' -size -40k | sort | xargs cat 2>/dev/null | head -c "$1"`
	text, _, err := w.shell(ctx, sources, strconv.Itoa((n+1)*widthFileBytes))
	if err != nil {
		return err
	}
	if len(text) < n*widthFileBytes {
		return errors.New("cannot read the source code of Go's standard library; put go into PATH")
	}
	for i := range n {
		file := filepath.Join(w.dir, name, "files", fmt.Sprintf("dir%d/file%d.py", i/filesPerDir, i))
		if i%5 == 0 {
			file = strings.TrimSuffix(file, ".py") + ".sql"
		}
		//nolint:gosec // jobs copy the files as another user
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755),
			os.WriteFile(file, []byte(text[i*widthFileBytes:][:widthFileBytes]), 0o644))
		if err != nil {
			return err
		}
	}
	return nil
}

// leaveFiles runs a job with the given name that leaves n files. The local directory of that name has the same files.
func (w *width) leaveFiles(ctx context.Context, name string, n int) error {
	if err := w.writeFiles(ctx, name, n); err != nil {
		return err
	}
	const script = `tar -cf "$1.tar" -C "$1" files; "$0" submit --wait --name "$1" --file "$1.tar" -- tar -xf "$1.tar"`
	_, _, err := w.shell(ctx, script, name)
	return err
}

func (w *width) download(ctx context.Context) error {
	if err := errors.Join(w.leaveFiles(ctx, "many", 1000), w.leaveFiles(ctx, "few", 100)); err != nil {
		return err
	}
	ours := func(ctx context.Context) (float64, error) {
		client, daemons, err := daemonsDuring(ctx, w.cpuOf(`"$0" job download --out "$(mktemp -d -p .)" many`),
			w.cluster.procs...)
		return client + daemons, err
	}
	peer := w.cpuOf(`tar -c -C many files | tar -x -C "$(mktemp -d -p .)"`)
	if err := w.compare(ctx, "job download", ours, "tar | tar", peer, downloadOverTar); err != nil {
		return err
	}
	w.report.Note("job download fetches 1,000 files of 2 KiB. The time is that of the client and all daemons.")
	return w.countRoundTrips(ctx)
}

// countRoundTrips measures how much longer a download takes from a distance, in units of the round-trip time.
func (w *width) countRoundTrips(ctx context.Context) error {
	var took []time.Duration
	for _, roundTrip := range []time.Duration{0, distantRoundTrip} {
		addr, stop, err := startDelayProxy(ctx, w.cluster.grpc[w.leader], roundTrip/2)
		if err != nil {
			return err
		}
		began := time.Now()
		const script = `out=$(mktemp -d -p .); HEARTH_MASTERS=$1 "$0" job download --out "$out" few; diff -r "$out" few >&2`
		_, _, err = w.shell(ctx, script, addr)
		took = append(took, time.Since(began))
		stop()
		if err != nil {
			return err
		}
	}
	w.report.AtMost("round trips to download 100 files", float64(took[1]-took[0])/float64(distantRoundTrip), maxRoundTrips)
	w.report.Note("The round trips are the time that a proxy with a round-trip time of %s adds, divided by that time.",
		distantRoundTrip)
	return nil
}

func (w *width) array(ctx context.Context) error {
	if err := w.writeFiles(ctx, "array", 1000); err != nil {
		return err
	}
	submit := w.cpuOf(`"$0" submit --wait --completions "$1" --memory 64m --project array -- test -e files/dir0/file1.py`,
		strconv.Itoa(arrayIndexes))
	runArray := func(ctx context.Context) (float64, error) {
		if _, err := submit(ctx); err != nil {
			return 0, err
		}
		ctx, cancel := context.WithTimeout(ctx, runTimeout)
		defer cancel()
		return 0, poll(ctx, cleanUpPollPeriod, w.projectsAreRemoved)
	}
	ours := func(ctx context.Context) (float64, error) {
		_, ms, err := daemonsDuring(ctx, runArray, w.cluster.procs[masters])
		return ms / arrayIndexes, err
	}
	w.report.Note("The array has %d indexes and a project of 1,000 files. The time is the worker's, "+
		"until it has removed the files.", arrayIndexes)
	return w.compare(ctx, "an index of an array", ours, "cp -r, rm -r", w.cpuOf("cp -r array copy; rm -r copy"), indexOverCopy)
}

// projectsAreRemoved reports whether the worker has cleaned up after all processes with a project. It removes a
// process's archive after the files that came from it.
func (w *width) projectsAreRemoved() (bool, error) {
	left, err := fs.Glob(os.DirFS(filepath.Join(w.dir, "worker-1-work")), "*/*/.hearth-project.zip")
	return len(left) == 0, err
}

func (w *width) unchanged(ctx context.Context) error {
	if err := w.writeFiles(ctx, "project", 3000); err != nil {
		return err
	}
	if _, _, err := w.shell(ctx, "git -C project init -q; git -C project add ."); err != nil {
		return err
	}
	ours := w.cpuOf(`"$0" submit --wait --project project -- true`)
	if _, err := ours(ctx); err != nil { // the first submission uploads the project
		return err
	}
	w.report.Note("The unchanged project is a Git repository with 3,000 files. The time is the client's, including Git's.")
	return w.compare(ctx, "submit, unchanged project", ours,
		"tar | sha256sum", w.cpuOf("tar -c -C project files | sha256sum"), unchangedOverHash)
}
