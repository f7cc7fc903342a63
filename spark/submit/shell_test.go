package submit

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

// recordingCluster keeps what a master would store.
type recordingCluster struct {
	Cluster
	requestID string
	spec      model.JobSpec
}

func (c *recordingCluster) SubmitJobWithID(_ context.Context, id string, spec model.JobSpec) (api.SubmitJobResponse, error) {
	c.requestID, c.spec = id, spec
	return api.SubmitJobResponse{Job: "driver-1"}, nil
}

func (c *recordingCluster) Close() error { return nil }

func TestSubmit_StoresNoneOfTheShellAndNamesWhatItDrops(t *testing.T) {
	t.Parallel()
	var c recordingCluster
	s := Service{
		Connect: func(model.Secret, string) (Cluster, error) { return &c, nil },
		Masters: func() []string { return []string{"m1:7077"} },
		Workers: func() release.Workers { return nil }, Defaults: func() map[string]string { return nil },
	}
	r := jar(submitTimeProperty + "=1")
	r.Env = map[string]string{"AWS_SECRET_ACCESS_KEY": "hunter2", "APP_ENV": "prod", "SHLVL": "1", "SPARK_STAGE": "test"}
	_, message, err := s.Submit(t.Context(), "", "laptop:4040", r)
	if err != nil {
		t.Fatal(err)
	}
	if stored := fmt.Sprintf("%+v %+v", c.spec, c.spec.OwnSettings); strings.Contains(stored, "hunter2") || !strings.Contains(stored, "Env:[SPARK_STAGE=test]") {
		t.Errorf("got the spec %s, want only SPARK_STAGE", stored)
	}
	if want := "your shell's APP_ENV, AWS_SECRET_ACCESS_KEY;"; !strings.Contains(message, want) || strings.Contains(message, "hunter2") {
		t.Errorf("got %q, want %q and no value", message, want)
	}
	// spark-submit also sends the request to masters that keep the shell, and must not get a second driver from them.
	if want, _ := r.requestID("", "laptop:4040"); c.requestID != want {
		t.Errorf("got the request ID %s, want that of the request as it was sent, %s", c.requestID, want)
	}
	if _, _, err := s.Submit(t.Context(), "", "", r); err != nil || len(c.spec.Command.Env) != len(r.Env) {
		t.Errorf("over REST: got %q, %v, want all variables", c.spec.Command.Env, err)
	}
}
