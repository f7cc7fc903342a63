//go:build linux

package python

import (
	"context"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestCache_BudgetOmitsEnvironmentsInUse(t *testing.T) {
	testtier.Real(t)
	w := testhost.SmallWorkDir(t)
	run := func(script string) {
		testhost.Sh(t, w.Path(), "mkdir -p python-envs; cd python-envs; "+script)
	}
	run("mkdir -p used/apps idle; touch used/apps/a idle/ready; head -c 2M /dev/zero >used/ready")
	cache := NewCache(hclog.NewNullLogger(), w, 1<<20, alwaysInUse)
	cache.Prune(t.Context())
	run("test -e idle/ready -a -e used/ready")
}

func TestCache_BoundsTheNumberOfTinyEnvironments(t *testing.T) {
	testtier.Real(t)
	w := testhost.SmallWorkDir(t)
	testhost.Sh(t, w.Path(), "mkdir python-envs; cd python-envs; mkdir $(seq 520); touch $(seq -f %g/ready 520)")
	NewCache(hclog.NewNullLogger(), w, 16<<30, alwaysInUse).Prune(t.Context())
	if got := len(jobfile.Names(w.Root(), workdir.PythonDir)); got != maxUnused {
		t.Errorf("got %d entries, want %d", got, maxUnused)
	}
}

// stepCounter counts the steps of directory walks, each of which checks the context.
type stepCounter struct {
	context.Context
	steps int
}

func (c *stepCounter) Err() error {
	c.steps++
	return nil
}

// The oldest entry has a link to each file of the newest, which doubles in size when that is removed.
func TestCache_BudgetIsNotMeasuredForEachRemoval(t *testing.T) {
	testtier.Real(t)
	w := testhost.SmallWorkDir(t)
	testhost.Sh(t, w.Path(), `mkdir python-envs; cd python-envs
		for n in $(seq 10 39); do mkdir $n; head -c 100K /dev/zero >$n/ready; done
		ln -f 39/ready 10/ready; for n in *; do touch -d @$n $n; done`)
	cache := NewCache(hclog.NewNullLogger(), w, 250<<10, alwaysInUse)
	once, all := &stepCounter{Context: t.Context()}, &stepCounter{Context: t.Context()}
	dirtree.Size(once, w.Root(), workdir.PythonDir, 0)
	cache.Prune(all)
	if all.steps > 2*once.steps {
		t.Errorf("got %d steps, want at most twice the %d of one measurement", all.steps, once.steps)
	}
	if got := slices.Sorted(slices.Values(jobfile.Names(w.Root(), workdir.PythonDir))); !slices.Equal(got, []string{"38", "39"}) {
		t.Errorf("got the entries %v, want the newest two", got)
	}
}

func alwaysInUse(context.Context, model.JobID) bool { return true }
