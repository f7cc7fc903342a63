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
		stock     bool
	}{
		"by the job":           {"false", map[string]string{sparkconf.StockVar: "True"}, true},
		"by default":           {"true", nil, true},
		"overridden":           {"true", map[string]string{sparkconf.StockVar: "false"}, false},
		"prepared before that": {"true", map[string]string{sizing.Variable: sizing.Defaults{}.String()}, false},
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
				if want := map[bool]string{true: "32 1024 true true", false: "4 11200 false false"}[tc.stock]; got != want {
					t.Errorf("got cores, heap, variable and notice %s, want %s", got, want)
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
