//go:build e2e && spark

package spark

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/e2e"
)

// On Standalone, two of the drivers take both cores and wait for ever.
func TestSparkClusterMode_ThreeJobsOnTwoCores(t *testing.T) {
	installs := sparkInstalls(t)
	s := installs[len(installs)-1]
	countInMatrix(t, s.Version)
	jar, c := sumJar(t, s), e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 2}, s)
	rest := sparkREST{url: "http://" + c.Masters[0].SparkREST}
	var ids []string
	for range 3 {
		ids = append(ids, rest.call(t, "POST create", createRequest(jar, "Sum", e2e.SparkConf{
			"spark.jars": jar, "spark.ui.enabled": "false", "spark.executor.memory": "512m", "spark.executor.extraJavaOptions": e2e.QuickJVM,
		}), http.StatusOK).SubmissionID)
	}
	awaitSparkDriver(t, c, ids[0], "is placed", func(v api.JobView) bool { return v.Attempt > 0 })
	if why := whyText(t, c, ids[2]); !strings.Contains(why, "no room for another Spark job") {
		t.Errorf("hearth why says %q, want that the user's share is full", why)
	}
	for _, id := range ids {
		wantDriverOutput(t, c, id, sumResult)
	}
}
