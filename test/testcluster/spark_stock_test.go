//go:build linux

package testcluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimSpark_StockApplicationGetsStandalonesSize(t *testing.T) {
	for name, tc := range map[string]struct {
		byDefault string
		env       map[string]string
		want      string // the cores, the heap, and whether it has the variable and the notice
	}{
		"by the job":           {"false", map[string]string{sparkconf.StockVar: "True"}, "32 1024 true true"},
		"by default":           {"true", nil, "32 1024 true true"},
		"overridden":           {"true", map[string]string{sparkconf.StockVar: "false"}, "4 11200 false false"},
		"prepared before that": {"true", map[string]string{sizing.Variable: sizing.Defaults{}.String()}, "4 11200 false false"},
		"beside a file": {
			"false", map[string]string{sparkconf.StockVar: "true", sizing.Variable: sizing.Defaults{}.String()}, "4 11200 true false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				w := largeSparkWorker(t, c, map[string]string{model.SettingPolicy: "fair", sparkconf.Stock: tc.byDefault})
				d := startSparkDriver(t, c, sparktest.App{Name: "job", Profile: message.Profile{MemoryMiB: 1024}, Env: tc.env}, c.Masters()...)
				defer d.close()
				d.awaitApp(time.Second)
				request := w.Next("an executor's launch", testcluster.IsLaunch).Launch
				time.Sleep(time.Second)
				d.mu.Lock()
				defer d.mu.Unlock()
				told := strings.Contains(d.log, sparkconf.StockClientNotice)
				got := fmt.Sprint(request.Cores, request.HeapMiB(), sparkconf.HasStockVar(request.Spec.Command.Env), told)
				if got != tc.want {
					t.Errorf("got cores, heap, variable and notice %s, want %s", got, tc.want)
				}
			})
		})
	}
}

func TestSimSpark_StockDriverGetsNoDefaultsButANotice(t *testing.T) {
	for _, policy := range []string{"fair", "fifo"} {
		testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
			w := largeSparkWorker(t, c, map[string]string{model.SettingPolicy: policy})
			spec, err := submit.Request{Resource: "job.py", Properties: map[string]string{sparkconf.Stock: "true"}}.Spec([]string{"master:7077"})
			if err != nil {
				t.Fatal(err)
			}
			resp, err := c.Client().SubmitJob(t.Context(), spec)
			if err != nil || resp.Sizing != sparkconf.StockClusterNotice {
				t.Fatalf("%s: got %+v, %v; want the notice", policy, resp, err)
			}
			if got := w.Next("the driver's launch", testcluster.IsLaunch).Launch.Spec.SparkProperties; len(got) != len(spec.SparkProperties) {
				t.Errorf("%s: got properties %v, want %v", policy, got, spec.SparkProperties)
			}
		})
	}
}
