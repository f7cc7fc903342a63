package submit

import (
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestJobSpec_ChoosesTheDirectory(t *testing.T) {
	const supervise = "spark.driver.supervise"
	for name, tc := range map[string]struct {
		props    map[string]string
		readOnly bool
		scratch  string
	}{
		"by hand":               {map[string]string{}, false, ""},
		"supervised":            {map[string]string{supervise: "true"}, true, ""},
		"scheduled":             {map[string]string{sparkconf.Scratch: "false"}, true, ""},
		"supervised as scratch": {map[string]string{supervise: "true", sparkconf.Scratch: " Yes"}, false, "true"},
		"scheduled with chdir":  {map[string]string{sparkconf.Scratch: "false", sparkconf.Chdir: "/shared"}, false, ""},
		"stock":                 {map[string]string{supervise: "true", sparkconf.Stock: "true"}, false, ""},
	} {
		spec, err := Request{Resource: "file:/etl.py", Properties: tc.props}.WithDefaults(nil).JobSpec([]string{"m:7077"})
		if err == nil { // as for each run of a schedule
			err = Refresh(&spec, nil, nil, nil)
		}
		required := spec.Require[model.CapabilityReadOnlyDir] != ""
		if err != nil || spec.ReadOnlyDir != tc.readOnly || required != tc.readOnly || spec.SparkProperties[sparkconf.Scratch] != tc.scratch {
			t.Errorf("%s: got read-only %t, %v, %v and %v", name, spec.ReadOnlyDir, spec.Require, spec.SparkProperties, err)
		}
	}
	for _, props := range []map[string]string{{sparkconf.Scratch: "maybe"}, {sparkconf.Scratch: "true", sparkconf.Chdir: "/shared"}} {
		if _, err := (Request{Resource: "file:/etl.py", Properties: props}).JobSpec([]string{"m:7077"}); err == nil {
			t.Errorf("%v: got no error", props)
		}
	}
}

func TestRefresh_StoredSupervisedJobStaysWritable(t *testing.T) {
	r := Request{Resource: "file:/etl.py", Properties: map[string]string{"spark.driver.supervise": "true"}}
	spec, err := r.WithDefaults(nil).Spec([]string{"m:7077"})
	if err == nil {
		err = Refresh(&spec, nil, nil, nil)
	}
	if err != nil || spec.ReadOnlyDir {
		t.Errorf("got read-only %t and %v, want a writable directory", spec.ReadOnlyDir, err)
	}
}
