//go:build linux

package diskspace

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/workerd/workdir"
)

// With less than 1/lastResortDivisor of its minimum free space, Spark does not get a volume even if all
// others are low too. That is at most 64 MiB, as for a disk fault.
const lastResortDivisor = 16

// ErrNoLocalRoot means that Spark has nowhere to write. That is the worker's fault.
var ErrNoLocalRoot = errors.New("no directory in SPARK_LOCAL_DIRS is usable")

var errLowSpace = errors.New("little space or few inodes left")

// LocalRoots chooses among the directories in SPARK_LOCAL_DIRS. It is safe for concurrent use.
type LocalRoots struct {
	dir      *workdir.Dir
	lowRoots sync.Map // the directories that are nearly full
}

// NewLocalRoots returns LocalRoots that know from dir which directories hang.
func NewLocalRoots(dir *workdir.Dir) *LocalRoots { return &LocalRoots{dir: dir} }

// Usable returns the directories in SPARK_LOCAL_DIRS that a new Spark process should get, and the problem
// of each other one. Spark spreads its files evenly, so one full volume would fail every job. Volumes that are
// nearly full serve only if there is no other. The call blocks for at least ten seconds for each root that hangs.
func (r *LocalRoots) Usable(roots []string) (usable []string, leftOut LocalRootProblems, err error) {
	var low []string
	leftOut = LocalRootProblems{}
	for _, root := range roots {
		problem := r.dir.OnLocalRoot(root, func() error { return r.checkLocalRoot(root) })
		if problem == nil {
			usable = append(usable, root)
			continue
		}
		leftOut[root] = problem
		if errors.Is(problem, errLowSpace) {
			low = append(low, root)
		}
	}
	if len(usable) > 0 || len(roots) == 0 {
		return usable, leftOut, nil
	}
	if len(low) == 0 {
		return nil, nil, fmt.Errorf("%w: %s", ErrNoLocalRoot, leftOut)
	}
	for _, root := range low {
		delete(leftOut, root)
	}
	return low, leftOut, nil
}

// LocalRootProblems says why directories in SPARK_LOCAL_DIRS are not used.
type LocalRootProblems map[string]error

// String lists all directories before the first colon, because that part identifies a failed health check.
func (p LocalRootProblems) String() string {
	roots := slices.Sorted(maps.Keys(p))
	var problems []string
	for _, root := range roots {
		problems = append(problems, p[root].Error())
	}
	return strings.Join(roots, ", ") + ": " + strings.Join(problems, ", ")
}

// checkLocalRoot checks root or, if a launch would have to create it, its closest existing parent.
func (r *LocalRoots) checkLocalRoot(root string) error {
	dir := root
	err := unix.Access(dir+"/.", unix.W_OK)
	for errors.Is(err, unix.ENOENT) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = unix.Access(dir+"/.", unix.W_OK)
	}
	if err != nil {
		return err
	}
	space, err := datadir.SpaceOf(dir)
	if err != nil {
		return err
	}
	bytes, inodes := levelOf(space, countBytes), levelOf(space, countInodes)
	// A root that was low needs twice the minimum, so that the worker's offer does not flap.
	if bytes.low() || inodes.low() {
		r.lowRoots.Store(root, true)
	} else if bytes.ample() && inodes.ample() {
		r.lowRoots.Delete(root)
	}
	if bytes.exhausted() || inodes.exhausted() {
		return unix.ENOSPC
	}
	if _, low := r.lowRoots.Load(root); low {
		return errLowSpace
	}
	return nil
}

func (l level) exhausted() bool { return lastResortDivisor*l.free < l.minimum }
