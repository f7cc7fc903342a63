package web

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

func TestSubmit_Requirements(t *testing.T) {
	want, cluster := model.NewPython("pandas\nnumpy", "3.12"), api.ClusterView{Masters: []api.MasterView{{SparkAddr: "master:7077"}}}
	job, _, jobErr := specOf(&apiv1.SubmitRequest{Command: []string{"python"}, Requirements: want.Requirements, Python: want.Version}, cluster, nil)
	driver, _, err := specOf(&apiv1.SubmitRequest{
		Spark: &apiv1.SparkApplication{Resource: "file:/etl.py"}, Requirements: want.Requirements, Python: want.Version,
	}, cluster, nil)
	if err := errors.Join(jobErr, err); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]*model.Python{want, want}, []*model.Python{job.Python, driver.Python}); diff != "" {
		t.Errorf("job and driver (-want +got):\n%s", diff)
	}
	if own := model.PythonOf(driver.SparkProperties); own != nil {
		t.Errorf("the executors would resolve %+v again", own)
	}
}

func TestSubmit_SparkDefaults(t *testing.T) {
	spec, _, err := specOf(&apiv1.SubmitRequest{Spark: &apiv1.SparkApplication{Resource: "file:/etl.py"}, Memory: "2g"},
		api.ClusterView{Masters: []api.MasterView{{SparkAddr: "master:7077"}}}, map[string]string{"spark.driver.cores": "3", "spark.driver.memory": "5g"})
	if err != nil || spec.Profile.Cores != 3 || spec.Profile.HeapMiB() != 2048 {
		t.Errorf("got %+v, %v; want 3 cores and 2g", spec.Profile, err)
	}
}
