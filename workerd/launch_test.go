//go:build linux

package workerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func programOf(r *rig, executor int) string {
	return filepath.Join(r.cfg.DataDir, "work", ref(executor).String(), "program")
}

func TestLaunch_ProcessesShareOneCopyOfAnArtifact(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s, program := leader.welcomed(3), localArtifact(t)
	var files [4]os.FileInfo
	for i := range files {
		o := s.launch(ref(i), "/bin/sh", "program")
		o.Spec.Artifacts = []model.Artifact{program}
		s.send(wire.WorkerDown{Launch: o})
	}
	for i := range files {
		s.reported(ref(i), model.ExecutorRunning)
		var err error
		if files[i], err = os.Stat(programOf(r, i)); err != nil || !os.SameFile(files[0], files[i]) {
			t.Errorf("executor %d does not have the file of executor 0 (error: %v)", i, err)
		}
	}
}

func TestLaunch_CleanUpSurvivesRestart(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, name := range []string{"adopted", "forgotten"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, leader, _ := pausedWorker(t)
			_, err := os.Stat(programOf(r, 5))
			if err == nil && name == "forgotten" {
				err = os.Remove(filepath.Join(r.cfg.DataDir, "journal"))
			}
			if err != nil {
				t.Fatal(err)
			}
			r.start()
			if s := leader.welcomed(3); name == "adopted" {
				s.kill(ref(5), 0)
			}
			waitRemoved(t, programOf(r, 5))
		})
	}
}

// Below feature level 2, an old client's job has its directory only in a variable.
func TestLaunch_MissingDirectoryIsNotReplacedByAnEmptyOne(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	newRig(t, leader.addr)
	s, dir := leader.welcomed(3), filepath.Join(t.TempDir(), "laptop")
	for i, command := range []model.Command{{Dir: dir}, {Env: []string{"HEARTH_TRY_DIR=" + dir}}} {
		o := s.launch(ref(i), "/bin/sh", "-c", "exit 3")
		o.Spec.Command.Dir, o.Spec.Command.Env = command.Dir, command.Env
		s.send(wire.WorkerDown{Launch: o})
		got := s.reported(ref(i), model.ExecutorFailed)
		if got.Cause != model.CauseStart || !strings.Contains(got.Reason, "--private-dir") {
			t.Errorf("%+v: got %+v, want a failed start that advises --private-dir", command, got)
		}
	}
}
