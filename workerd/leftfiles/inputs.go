//go:build linux

package leftfiles

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// Three records in a process's directory tell its inputs from its output. A job that changes them misleads only its
// owner.
const (
	// inputsFile has the fingerprint of each file that the directory held at the launch. The cleaner removes it
	// together with the process's files.
	inputsFile = ".hearth-inputs"
	// fetchesFile has the periods in which Spark has added inputs. Fetches.java writes it.
	fetchesFile = ".hearth-fetches"
	// datasetsFile has the root directories of the datasets that Spark has written. The driver's JVM appends a line
	// "+PATH" for each, and "-PATH" to withdraw an earlier line.
	datasetsFile = ".hearth-datasets"
	// agentJar is jvm.AgentJarName, which only the directory of a Spark process has.
	agentJar = ".hearth-agent.jar"

	maxRecordBytes = maxEntries * fingerprintBytes
)

const fingerprintBytes = 8

type fingerprint [fingerprintBytes]byte

// fingerprintOf ignores the ctime, which a chown or another process's hard link to an artifact changes.
func fingerprintOf(name string, st *unix.Stat_t) fingerprint {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", st.Size, st.Mtim.Nano(), name))
	return fingerprint(sum[:fingerprintBytes])
}

// RecordInputs notes which files a process starts with. It must follow all other writes to the directory, and
// precede launcher.Assign.
func RecordInputs(ctx context.Context, work jobfile.Tree, ref model.ExecutorRef) error {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return err
	}
	dir, err := work.Root().OpenDir(rel)
	if err != nil {
		return err
	}
	defer dir.Close()
	var record []byte
	w := walker{visit: func(_ *os.File, name string, st *unix.Stat_t) bool {
		sum := fingerprintOf(name, st)
		record = append(record, sum[:]...)
		return true
	}}
	w.walk(ctx, dir) // an input that it misses counts as output
	return jobfile.WriteNew(work.Root().Root, path.Join(rel, inputsFile), record, 0o600)
}

// RemoveInputs deletes the files that a terminated process started with and has not changed. rel is its directory,
// relative to work. What it cannot delete stays until that directory is pruned.
func RemoveInputs(work jobfile.Tree, rel string) {
	dir, err := work.Root().OpenDir(rel)
	if err != nil {
		return
	}
	defer dir.Close()
	in, _ := readInputs(context.Background(), dir) // without the record, nothing is an input
	w := walker{visit: func(parent *os.File, name string, st *unix.Stat_t) bool {
		if in.atLaunch[fingerprintOf(name, st)] && in.datasets.rootOf(name) == "" {
			err := unix.Unlinkat(int(parent.Fd()), path.Base(name), 0)
			if errors.Is(err, unix.EACCES) && strings.HasPrefix(name, api.ExecutorProjectDir+"/") { // a read-only copy
				_, _ = parent.Chmod(0o700), unix.Unlinkat(int(parent.Fd()), path.Base(name), 0)
			}
		}
		return true
	}}
	w.walk(context.Background(), dir)
}

// inputs holds the records of a process.
type inputs struct {
	atLaunch map[fingerprint]bool
	fetches  []fetchEvent // oldest first
	// unrecordedFetches is set for a Spark process without a fetchesFile, such as an executor in client mode.
	unrecordedFetches bool
	// datasets are the recorded datasets that have a new or changed file. Everything in them counts as output, because
	// the files of an append alone would look like the whole dataset.
	datasets datasets
}

type fetchEvent struct {
	at     time.Time
	begins bool
}

func readInputs(ctx context.Context, dir *os.File) (inputs, error) {
	in := inputs{atLaunch: map[fingerprint]bool{}, datasets: datasets{}}
	record, err := readRecord(dir, inputsFile)
	if err != nil {
		return in, err
	}
	for sum := range slices.Chunk(record[:len(record)-len(record)%fingerprintBytes], fingerprintBytes) {
		in.atLaunch[fingerprint(sum)] = true
	}
	record, err = readRecord(dir, fetchesFile) // only Spark has one
	isSpark := unix.Fstatat(int(dir.Fd()), agentJar, &unix.Stat_t{}, unix.AT_SYMLINK_NOFOLLOW) == nil
	in.unrecordedFetches = isSpark && err != nil
	const maxFetchEvents = 100_000
	for line := range strings.Lines(string(record)) {
		kind, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		ms, err := strconv.ParseInt(number, 10, 64)
		if err == nil && len(in.fetches) < maxFetchEvents {
			in.fetches = append(in.fetches, fetchEvent{at: time.UnixMilli(ms), begins: kind == "begin"})
		}
	}
	recorded := readDatasets(dir)
	if len(recorded) == 0 {
		return in, nil
	}
	w := walker{visit: func(_ *os.File, name string, st *unix.Stat_t) bool {
		root := recorded.rootOf(name)
		if root != "" && !in.has(name, st) {
			in.datasets[root] = true
		}
		return true
	}}
	w.walk(ctx, dir)
	return in, nil
}

func readRecord(dir *os.File, name string) ([]byte, error) {
	f, err := openOwn(dir, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxRecordBytes))
}

// has reports whether a file is only an input.
func (in inputs) has(name string, st *unix.Stat_t) bool {
	isStandIn := st.Size == 0 && st.Mode&0o777 == 0o200 // for an outdated file; see changes.py in package project
	if isStandIn {
		return true
	}
	unchanged := in.atLaunch[fingerprintOf(name, st)] || in.wasFetched(name, st)
	return unchanged && in.datasets.rootOf(name) == ""
}

// wasFetched reports whether Spark has fetched a file. Without a record, it relies on Spark making each such file
// executable. That misses the content of archives.
func (in inputs) wasFetched(name string, st *unix.Stat_t) bool {
	if in.unrecordedFetches {
		return !strings.Contains(name, "/") && st.Mode&unix.S_IXUSR != 0
	}
	return in.wasFetching(time.Unix(st.Ctim.Unix()))
}

// wasFetching reports whether a ctime falls within a fetch. Fetches can nest, and the last has no end if the process
// was killed during it.
func (in inputs) wasFetching(ctime time.Time) bool {
	next := sort.Search(len(in.fetches), func(i int) bool { return in.fetches[i].at.After(ctime) })
	if next > 0 && in.fetches[next-1].begins {
		return true
	}
	if next == len(in.fetches) {
		return false
	}
	return !in.fetches[next].begins || in.fetches[next].at.Sub(ctime) < jobfile.CtimeLag
}
