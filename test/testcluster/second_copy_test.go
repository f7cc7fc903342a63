//go:build linux

package testcluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

const secondCopy = "would start a second copy"

func TestSimHTTP_RefusesSecondCopyOfNamedJob(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = openSparkPorts
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		for name, fields := range map[string]string{
			"web":    `"command": ["sleep"], "service": true`,
			"clicks": `"command": ["sleep"], "deploy_mode": "cluster", "supervise": true`,
			"views":  `"spark": {"resource": "file:/etl.py"}, "supervise": true`,
		} {
			unnamed, named := "{"+fields+"}", fmt.Sprintf(`{"name": %q, %s}`, name, fields)
			for _, body := range []string{unnamed, unnamed, named} {
				callAPI(t, c, m, "", "POST /v1/jobs", body, http.StatusOK)
			}
			if got := callAPI(t, c, m, "", "POST /v1/jobs", named, http.StatusConflict); !strings.Contains(got, secondCopy) {
				t.Errorf("%s: got %s, want %q in it", name, got, secondCopy)
			}
		}
	})
}

// spark-submit names a job after its main class, unless the user has chosen a name.
func TestSimSpark_RefusesSecondCopyOfNamedJob(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = openSparkPorts
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		const accepted = "successfully submitted"
		for _, tc := range []struct{ name, want string }{{"App", accepted}, {"App", accepted}, {"rest", accepted}, {"rest", secondCopy}} {
			wantREST(t, c, m.SparkRESTAddr(), "POST create", fmt.Sprintf(`{"action": "CreateSubmissionRequest", "mainClass": "App",
				"sparkProperties": {"spark.app.name": %q, "spark.driver.supervise": "true"}}`, tc.name), tc.want)
		}
		for _, tc := range []struct {
			name       string
			submitTime int // the same for the requests that one spark-submit sends to each master
			want       string
		}{{"App", 1, accepted}, {"App", 2, accepted}, {"rpc", 3, accepted}, {"rpc", 3, accepted}, {"rpc", 4, secondCopy}} {
			javaOpts := []string{"-Dspark.app.name=" + tc.name, fmt.Sprint("-Dspark.app.submitTime=", tc.submitTime)}
			got := askOverRPC(t, c, m, sparktest.RequestSubmitDriver(message.RequestSubmitDriver{
				JarURL: "file:/a.jar", Cores: 1, MemoryMiB: 64, Scala: "2.12", Supervise: true,
				Command: message.Command{Args: []string{"", "", "App"}, JavaOpts: javaOpts},
			}))
			if !strings.Contains(fmt.Sprint(got["message"]), tc.want) {
				t.Errorf("%+v: got %v", tc, got)
			}
		}
	})
}
