//go:build linux

package workdir

import (
	"context"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/uv"
)

func TestPythonKey_HasVariablesThatSelectPackages(t *testing.T) {
	key := func(secrets map[string]string, env ...string) string {
		var o wire.LaunchRequest
		o.Spec.Secrets, o.Spec.Command.Env = secrets, env
		python := &model.Python{Requirements: "-i https://ann:${TOKEN}@host/${STAGE}\nsix"}
		return new(Launcher).PythonKey(&o, nil, uv.Tool{}.Resolve(python, ""))
	}
	for name, want := range map[string]bool{"STAGE": true, "UV_INDEX": true, "TOKEN": false, "OTHER": false} {
		plain, secret := key(nil, name+"=a") != key(nil, name+"=b"), key(map[string]string{name: "a"}) != key(map[string]string{name: "b"})
		if plain != want || secret != want {
			t.Errorf("%s changes the key: %t, and as a secret: %t; want %t", name, plain, secret, want)
		}
	}
}

func (j *fakeJobs) InUse(context.Context, model.AppID) bool { return true }

func TestCleaner_StopsPythonBuildThatFillsVolume(t *testing.T) {
	testtier.Real(t)
	for _, dir := range []string{"a/files", "a/tmp", "a.cache/files"} {
		w, neighbor := smallWorkDir(t), model.ExecutorRef{App: appN(1)}
		if _, err := w.create(neighbor, "ann"); err != nil {
			t.Fatal(err)
		}
		w.holdPython(model.ExecutorRef{App: appN(2)}, "python-envs/a", "python-envs/a.cache")
		jobs := &fakeJobs{running: map[model.ExecutorRef]int{neighbor: -1}}
		cleaner := NewCleaner(hclog.NewNullLogger(), w, 0, 0, jobs, nil, nil)
		for _, script := range []string{"mkdir -p python-envs/a/files $d", "head -c 9600K /dev/zero >$d/f"} {
			machine{T: t, dir: w.path}.run(nil, "d=python-envs/"+dir+"; "+script)
			cleaner.checkVolumes(t.Context(), false)
		}
		if !slices.Equal(jobs.stopped, []model.AppID{appN(2)}) {
			t.Errorf("%s: stopped %v, want %s", dir, jobs.stopped, appN(2))
		}
	}
}

func TestCleaner_PythonBudgetOmitsEnvironmentsInUse(t *testing.T) {
	testtier.Real(t)
	w := smallWorkDir(t)
	run := func(script string) {
		machine{T: t, dir: w.path}.run(nil, "mkdir -p python-envs; cd python-envs; "+script)
	}
	run("mkdir -p used/apps idle; touch used/apps/a idle/ready; head -c 2M /dev/zero >used/ready")
	cleaner := NewCleaner(hclog.NewNullLogger(), w, 0, 0, &fakeJobs{}, nil, nil)
	cleaner.PythonBudget = 1 << 20
	cleaner.prunePython(t.Context())
	run("test -e idle/ready -a -e used/ready")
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
func TestCleaner_PythonBudgetIsNotMeasuredForEachRemoval(t *testing.T) {
	testtier.Real(t)
	w := smallWorkDir(t)
	machine{T: t, dir: w.path}.run(nil, `mkdir python-envs; cd python-envs
		for n in $(seq 10 39); do mkdir $n; head -c 100K /dev/zero >$n/ready; done
		ln -f 39/ready 10/ready; for n in *; do touch -d @$n $n; done`)
	cleaner := NewCleaner(hclog.NewNullLogger(), w, 0, 0, &fakeJobs{}, nil, nil)
	cleaner.PythonBudget = 250 << 10
	once, all := &stepCounter{Context: t.Context()}, &stepCounter{Context: t.Context()}
	w.size(once, pythonDir)
	cleaner.prunePython(all)
	if all.steps > 2*once.steps {
		t.Errorf("got %d steps, want at most twice the %d of one measurement", all.steps, once.steps)
	}
	if got := slices.Sorted(slices.Values(w.names(pythonDir))); !slices.Equal(got, []string{"38", "39"}) {
		t.Errorf("got the entries %v, want the newest two", got)
	}
}
