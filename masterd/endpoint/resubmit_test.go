package endpoint

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// uploadErrors fails the check of each artifact that it lists by owner and name.
type uploadErrors map[string]error

func (u uploadErrors) Check(_ context.Context, owner string, artifacts []model.Artifact) error {
	for _, a := range artifacts {
		if err := u[owner+"/"+a.Name]; err != nil {
			return err
		}
	}
	return nil
}

func (uploadErrors) Evacuate(context.Context, model.MasterID) error { return nil }

func TestResubmitter_NamesEachMissingFileOfTheOwner(t *testing.T) {
	var p model.ProcessSpec
	for _, name := range []string{"a.jar", "b.jar", "c.jar"} {
		p.Artifacts = append(p.Artifacts, model.Artifact{Name: name})
	}
	key := model.JobKey{Owner: "ann", Verified: true}
	uploads := uploadErrors{"ann/a.jar": model.ErrNotFound, "bob/b.jar": model.ErrNotFound, "ann/c.jar": model.ErrNotFound}
	err := Resubmitter{Uploads: uploads}.CheckFiles(t.Context(), key, p.Artifacts)
	if !errors.Is(err, model.ErrNotFound) || !strings.Contains(err.Error(), `"a.jar", "c.jar";`) {
		t.Errorf("got %v, want ErrNotFound for a.jar and c.jar", err)
	}
	uploads["ann/c.jar"] = model.ErrUnavailable
	if err := (Resubmitter{Uploads: uploads}).CheckFiles(t.Context(), key, p.Artifacts); errors.Is(err, model.ErrNotFound) {
		t.Errorf("got %v, want an error that a retry may fix", err)
	}
}

func TestResubmitter_PreparingTwiceChangesNothing(t *testing.T) {
	v := withQueuedDrivers(t, 0)
	size := model.Profile{Cores: 1, MemoryMiB: 1024}
	s := model.JobSpec{Name: "etl", Kind: model.KindDriver, Profile: size, SparkSubmit: true, ExecutorProfile: size}
	s.Command.Argv, s.SparkProperties = []string{"spark-submit"}, map[string]string{"spark.executor.memory": "3g"}
	var runs []model.JobSpec
	for range 2 {
		s = s.Clone()
		if _, err := (Resubmitter{View: func() *fsm.View { return v }}).Prepare(t.Context(), model.JobKey{Owner: "ann"}, &s); err != nil {
			t.Fatal(err)
		}
		runs = append(runs, s)
	}
	if diff := cmp.Diff(runs[0], runs[1]); diff != "" {
		t.Errorf("(-first +second):\n%s", diff)
	}
	if got := s.SparkProperties; got["spark.executor.memory"] != "3g" || got["spark.executor.cores"] == "" {
		t.Errorf("got %v, want the owner's heap and default cores", got)
	}
}
