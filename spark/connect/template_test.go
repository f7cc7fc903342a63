package connect

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
)

// siteWith has one worker for each release.
func siteWith(releases ...string) Site {
	site := Site{Masters: []string{"m:7077"}}
	for _, r := range releases {
		site.Workers = append(site.Workers, map[string]string{model.SparkLabelAny: "true", "spark/" + r: "true", "spark/" + release.Series(r): "true"})
	}
	return site
}

func TestTemplate_UserOverridesOperator(t *testing.T) {
	template := Template{Properties: map[string]string{"spark.driver.memory": "2g", "spark.executor.cores": "4"}}
	spec, err := template.Spec("ann", map[string]string{"spark.driver.memory": "3g", "spark.pyspark.python": "/env/python"}, siteWith("4.0.1"))
	if err != nil || spec.Profile.MemoryMiB != 3072+384 || spec.ExecutorProfile.Cores != 4 || spec.Supervise ||
		!slices.Contains(spec.Command.Env, "PYSPARK_PYTHON=/env/python") {
		t.Errorf("got %d MiB, executors %+v, supervise %t, %q, error %v", spec.Profile.MemoryMiB, spec.ExecutorProfile, spec.Supervise, spec.Command.Env, err)
	}
}

func TestTemplate_NamesServerAfterProject(t *testing.T) {
	for want, own := range map[string]map[string]string{
		"Spark Connect":                  nil,
		"shop (Spark Connect)":           {submit.ProjectProperty: "/home/ann/shop"},
		"café 2 (Spark Connect)":         {submit.ProjectProperty: "/home/ann/café 2"},
		"shop/notebooks (Spark Connect)": {submit.ProjectProperty: "/home/ann/shop/./notebooks"},
		"mine":                           {submit.ProjectProperty: "/home/ann/shop", "spark.app.name": "mine"},
	} {
		spec, err := Template{}.Spec("ann", own, siteWith("4.0.1"))
		if err != nil || spec.Name != want {
			t.Errorf("%v: got name %q, error %v; want %q", own, spec.Name, err, want)
		}
	}
}

func TestTemplate_StockServerAllocatesAsOnStandalone(t *testing.T) {
	site := siteWith("4.0.1")
	site.Settings.SparkDefaults = map[string]string{sparkconf.Stock: "true"}
	for want, own := range map[string]map[string]string{"": nil, "true1": {sparkconf.Stock: "false"}} {
		spec, err := Template{}.Spec("ann", own, site)
		if got := spec.SparkProperties[sizing.DynamicProperty] + spec.SparkProperties[sizing.CoresProperty]; err != nil || got != want {
			t.Errorf("%v: got dynamic allocation and cores %q, error %v; want %q", own, got, err, want)
		}
	}
}

func TestTemplate_SelectsSpark(t *testing.T) {
	site := siteWith("3.5.10", "3.5.10", "3.5.10", "4.0.1", "4.2.0", "4.2.0", "4.3.0")
	for _, tc := range []struct {
		operator string
		own      map[string]string
		want     string
	}{{"", nil, "4.2"}, {"4.0", nil, "4.0"}, {"4.0", map[string]string{submit.VersionProperty: "4.3.0"}, "4.3.0"}} {
		if spec, err := (Template{Version: tc.operator}).Spec("ann", tc.own, site); err != nil || spec.Require["spark/"+tc.want] == "" {
			t.Errorf("%+v: got labels %v, error %v", tc, spec.Require, err)
		}
	}
	if _, err := (Template{}).Spec("ann", nil, siteWith("3.5.10")); err == nil || !strings.Contains(err.Error(), "--spark-home") {
		t.Errorf("with only Spark 3: got error %v, want the fix", err)
	}
}

func TestTemplate_UsesShuffleService(t *testing.T) {
	site := siteWith("4.0.1", "3.5.10")
	site.Workers[0][model.SparkLabelShufflePort] = "7337"
	if spec, err := (Template{}).Spec("ann", nil, site); err != nil || spec.SparkProperties["spark.shuffle.service.enabled"] != "true" {
		t.Errorf("the service is off (error %v)", err)
	}
}

func TestTemplate_SelectsQueue(t *testing.T) {
	site := siteWith("4.0.1")
	site.Settings.Queues = []model.Queue{{Name: "default", Users: []string{"ann"}}, {Name: "open"}, {Name: "team", Users: []string{"ann", "bob"}}}
	for user, want := range map[string]string{"ann": "default", "bob": "team", "eve": "default"} {
		if spec, err := (Template{}).Spec(user, nil, site); err != nil || spec.Queue != want {
			t.Errorf("%s: got queue %q, error %v, want %s", user, spec.Queue, err, want)
		}
	}
}

func TestTemplate_RejectsBadProperties(t *testing.T) {
	for _, tc := range [][3]string{
		{"executor.memory", "1g", "must start with"},
		{"spark.driver.supervise", "true", "remove it"},
		{"spark.master", "local", "remove it"},
		{"spark.yarn.dist.files", "a", "use spark.files"},
		{"spark.authenticate.secret", "x", "do not store"},
		{"spark.driver.memory", "much", "a size such as"},
		{"spark.driver.memory", "100m", "at least 450m"},
		{"spark.executor.memory", "2", "at least 450m"},
		{"spark.executor.cores", "3", "no executor could start"},
		{submit.VersionProperty, "3.5", "4.0 or later"},
	} {
		err := Template{Properties: map[string]string{tc[0]: tc[1], "spark.cores.max": "2"}}.Validate()
		if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), tc[2]) {
			t.Errorf("%s=%s: got error %v, want %q", tc[0], tc[1], err, tc[2])
		}
	}
}

func TestTemplate_RejectsChdirWithScratch(t *testing.T) {
	own := map[string]string{"spark.hearth.scratch": "true"}
	if _, err := (Template{}).Spec("ann", own, siteWith("4.0.1")); err != nil {
		t.Fatal(err)
	}
	own["spark.hearth.chdir"] = "/shared/shop"
	if _, err := (Template{}).Spec("ann", own, siteWith("4.0.1")); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("got error %v, want ErrInvalid", err)
	}
}

func TestTemplate_TakesClusterDefaults(t *testing.T) {
	site := siteWith("4.0.1", "3.5.10")
	site.Settings.SparkDefaults = map[string]string{
		"spark.hadoop.a": "site", "spark.b": "site", "spark.c": "site", "spark.driver.cores": "2", "spark.executor.cores": "3", submit.VersionProperty: "3.5",
	}
	spec, err := Template{Properties: map[string]string{"spark.b": "file"}}.Spec("ann", map[string]string{"spark.c": "own"}, site)
	p := spec.SparkProperties
	if err != nil || p["spark.hadoop.a"] != "site" || p["spark.b"] != "file" || p["spark.c"] != "own" || spec.ExecutorProfile.Cores != 3 {
		t.Errorf("Connect server: got %v, %v", p, err)
	}
	spec, err = HistoryTemplate{}.Spec(&model.HistoryRecord{EventLog: &model.EventLog{}}, site)
	if err != nil || spec.SparkProperties["spark.hadoop.a"] != "site" || spec.Profile.Cores != 1 {
		t.Errorf("History Server: got %v, %v; want only the Hadoop property", spec.SparkProperties, err)
	}
}

// The worker adds the plugin that adapts dynamic allocation to the drivers that have this property.
func TestTemplate_MarksItsDefaultsWithPolicyFIFO(t *testing.T) {
	spec, err := Template{}.Spec("ann", nil, siteWith("4.0.1"))
	if err != nil || spec.SparkProperties[sizing.Property] == "" {
		t.Errorf("got %v, error %v, want %s", spec.SparkProperties, err, sizing.Property)
	}
}
