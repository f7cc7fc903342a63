package submit

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func specWith(defaults, own map[string]string) (model.JobSpec, error) {
	return Request{Resource: "job.py", Properties: own}.Translate().WithDefaults(defaults).Spec([]string{"master:7077"})
}

func TestSpec_GivesSparkTheSizesThatAreScheduled(t *testing.T) {
	spec, err := specWith(map[string]string{"spark.executor.memory": "1.5g"}, map[string]string{
		"spark.yarn.executor.memoryOverhead": "0.5 GB", "spark.cores.max": "0", "spark.executor.instances": "0", MaxRuntimeProperty: "90min",
	})
	if err != nil || spec.ExecutorProfile.MemoryMiB != 2048 || spec.MaxRuntimeMs != 90*60_000 {
		t.Fatalf("got %+v, %v", spec, err)
	}
	for name, want := range map[string]string{
		"spark.executor.memory": "1536m", "spark.executor.memoryOverhead": "512m", "spark.cores.max": "", "spark.executor.instances": "",
	} {
		if got := spec.SparkProperties[name]; got != want {
			t.Errorf("%s=%q, want %q", name, got, want)
		}
	}
}

func TestSpec_RefusesOnlyNewValuesWithWhichSparkWouldFail(t *testing.T) {
	for name, tc := range map[string]struct{ value, want string }{
		"spark.executor.memory":    {"4", "at least 450m"},
		"spark.driver.memory":      {"4", "at least 450m"},
		"spark.executor.instances": {"many", "whole number"},
		"spark.network.timeout":    {"long", "must be a duration"},
	} {
		props := map[string]string{name: tc.value}
		_, specErr := specWith(nil, props)
		for _, err := range []error{specErr, CheckDefaults(props)} {
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s=%s: got %v, want %q", name, tc.value, err, tc.want)
			}
		}
		stored, err := specWith(props, nil)
		if err != nil {
			t.Fatalf("%s as a stored default: %v", name, err)
		}
		stored.OwnSettings.Properties = props
		if err := Refresh(&stored, nil, nil, nil); err != nil {
			t.Errorf("%s in a stored schedule: %v", name, err)
		}
	}
}

func TestCheckDefaults_TooManyGetAdviceForSettings(t *testing.T) {
	err := CheckDefaults(map[string]string{"spark.a": strings.Repeat("x", model.MaxSpecBytes+1)})
	if err == nil || !strings.Contains(err.Error(), "remove some") {
		t.Errorf("got %v", err)
	}
}
