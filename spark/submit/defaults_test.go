package submit

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// Whatever the defaults were, a stored job becomes what the same submission would be today.
func TestRefresh_EqualsANewSubmission(t *testing.T) {
	type props = map[string]string
	allDefaults := []props{
		nil,
		{"spark.catalog": "old", "spark.jars.packages": "org:iceberg:1", model.SparkSecretsProperty: "S3=s3", VersionProperty: "3.5", "spark.jars": "/a.jar"},
		{"spark.catalog": "new", "spark.jars.packages": "org:iceberg:2", QueueProperty: "etl", VersionProperty: "4.0", RequireProperty: "pool=a"},
		{"spark.driver.memory": "3g", "spark.executor.cores": "3", model.SparkRequirementsProperty: "numpy", MaxRuntimeProperty: "1h"},
	}
	workers := sparktest.Workers("3.5.10", "4.0.5")
	for _, labels := range workers {
		labels["pool"] = "a"
	}
	for _, r := range []Request{
		{Resource: "./etl.py", Args: []string{"today"}, Env: props{"A": "1"}, Files: []model.File{{Name: "etl.py", Mode: 0o600}}, User: "ann"},
		{Resource: "/etl.jar", MainClass: "Etl", Version: "3.5.10", Scala: "2.12", Properties: props{"spark.jars": "/etl.jar"}},
		{Resource: "/etl.py", Properties: props{"spark.catalog": "old", "spark.driver.memory": "1g", "spark.jars.packages": "org:pg:1", VersionProperty: "3.5"}},
		{Resource: "/etl.py", Properties: props{model.SparkRequirementsProperty: "pandas", model.SparkSecretsProperty: "", "spark.app.name": "etl"}},
	} {
		submitted := func(defaults props) model.JobSpec {
			selected, _ := r.WithEnvForExecutors().WithDefaults(defaults).SelectSpark(workers)
			spec, err := selected.Spec([]string{"m1:7077", "m2:7077"})
			if err != nil {
				t.Fatal(err)
			}
			return spec
		}
		for _, before := range allDefaults {
			for _, after := range allDefaults {
				spec := submitted(before)
				if _, err := SizeExecutors(&spec, largeSite()); err != nil {
					t.Fatal(err)
				}
				err := Refresh(&spec, after, nil, nil)
				if diff := cmp.Diff(submitted(after), spec); err != nil || diff != "" {
					t.Fatalf("from %v to %v: error %v (-want +got):\n%s", before, after, err, diff)
				}
			}
		}
	}
}

func TestWithDefaults_RecordsNoCredential(t *testing.T) {
	r := Request{Resource: "/etl.py", Env: map[string]string{"_SPARK_AUTH_SECRET": "hunter2"}, Properties: map[string]string{
		"spark.authenticate.secret": "hunter2", "spark.ssl.keyPassword": "hunter2", "spark.launcher.secret": "hunter2",
	}}.WithEnvForExecutors().WithDefaults(nil)
	spec, err := r.Spec([]string{"m1:7077"})
	if err != nil || len(spec.OwnSettings.Properties) > 0 || !strings.Contains(r.Warning(), "spark.ssl.keyPassword") {
		t.Errorf("got %+v, %v and the warning %q; want no properties, and a warning", spec.OwnSettings, err, r.Warning())
	}
}
