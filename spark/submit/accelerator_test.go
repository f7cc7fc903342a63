package submit

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// cometWorkers returns a worker for each release, of which the first few have the capability.
func cometWorkers(capable int, versions ...string) release.Workers {
	var workers release.Workers
	for i, version := range versions {
		workers = append(workers, sparktest.Workers(version)...)
		if i < capable {
			workers[i][comet.Capability] = model.CapabilityValue
		}
	}
	return workers
}

func TestChooseAccelerator_RefusesAChoiceAndLeavesOutADefault(t *testing.T) {
	type props = map[string]string
	for name, c := range map[string]struct {
		own                      props
		workers                  release.Workers
		wantRefusal, wantLeftOut string
	}{
		"all can":        {nil, cometWorkers(2, "4.1.4", "4.1.4"), "", ""},
		"two series":     {nil, cometWorkers(1, "4.1.4", "4.3.0", "4.3.0"), "", ""},
		"no worker yet":  {nil, nil, "", ""},
		"one cannot":     {nil, cometWorkers(1, "4.1.4", "4.1.4"), "", "1 of the job's 2 workers"},
		"none can":       {nil, cometWorkers(0, "4.1.4"), "AVX2", "AVX2"},
		"other workers":  {nil, cometWorkers(0, "4.3.0"), "have only 4.3", "have only 4.3"},
		"another series": {props{VersionProperty: "3.5.10"}, cometWorkers(1, "4.1.4"), "chosen Spark 3.5", "chosen Spark 3.5"},
		"stock":          {props{sparkconf.Stock: "true"}, cometWorkers(1, "4.1.4"), sparkconf.StockVar, sparkconf.StockVar},
		"by hand":        {props{"spark.plugins": comet.Plugin}, cometWorkers(1, "4.1.4"), "their own", "their own"},
	} {
		asks := props{comet.Property: " Comet "}
		spec, err := specWith(nil, sparkconf.Merge(asks, c.own))
		if err != nil || spec.Require[comet.Capability] == "" || spec.SparkProperties[comet.Property] != "comet" {
			t.Fatalf("%s: got %v, %v and %v; want the capability and the usual spelling", name, spec.Require, spec.SparkProperties, err)
		}
		_, err = ChooseAccelerator(&spec, c.workers)
		switch {
		case c.wantRefusal == "":
			if err != nil || spec.Require["spark/4.1"] == "" || spec.ExecutorRequire["spark/4.1"] == "" {
				t.Errorf("%s: got %v and %v, want Spark 4.1", name, spec.Require, err)
			}
		case !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), c.wantRefusal):
			t.Errorf("%s: got %v, want a refusal with %q", name, err, c.wantRefusal)
		}

		plain, _ := specWith(nil, c.own)
		spec, _ = specWith(asks, c.own)
		spec.SparkProperties[comet.ReasonProperty] = "of an earlier run"
		got, err := ChooseAccelerator(&spec, c.workers)
		recorded := spec.SparkProperties[comet.ReasonProperty] == got.Reason
		if err != nil || !recorded || !strings.Contains(got.Reason, c.wantLeftOut) || (got.Reason == "") != (c.wantLeftOut == "") {
			t.Errorf("%s: the default gives %+v and %v, want the reason %q", name, got, err, c.wantLeftOut)
		}
		if diff := cmp.Diff(plain.Require, spec.Require); diff != "" {
			t.Errorf("%s: the default changes the job's workers (-want +got):\n%s", name, diff)
		}
	}
}

func TestAccelerator_JobOptsOutOfTheDefault(t *testing.T) {
	defaults := map[string]string{comet.Property: "comet"}
	for own, want := range map[string]comet.Mode{"none": comet.Off, "": comet.Off, "comet": comet.Required} {
		spec, err := specWith(defaults, map[string]string{comet.Property: own})
		if err == nil {
			err = Refresh(&spec, defaults, nil, nil)
		}
		if got := comet.ModeOf(spec.SparkProperties); err != nil || got != want {
			t.Errorf("%q: got %s and %v, want %s", own, got, err, want)
		}
	}
	scheduled, _ := specWith(nil, nil)
	if err := Refresh(&scheduled, defaults, nil, nil); err != nil || comet.ModeOf(scheduled.SparkProperties) != comet.Optional {
		t.Errorf("a stored job has %v (%v), want the new default as an optional one", scheduled.SparkProperties, err)
	}
	if err := CheckDefaults(map[string]string{comet.Property: "gluten"}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("got %v for an unknown accelerator, want a refusal", err)
	}
}
