package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// labels turns "3.5 zone" into the labels spark/3.5 and zone.
func labels(names string) map[string]string {
	out := map[string]string{}
	for name := range strings.FieldsSeq(names) {
		if name != "zone" {
			name = model.SparkLabelPrefix + name
		}
		out[name] = model.SparkLabelValue
	}
	return out
}

func TestMatching_OrdersByWorkersThenAge(t *testing.T) {
	t.Parallel()
	ws := sparktest.Workers("3.5.9 3.5.10 4.0.5", "3.4.4 4.3.0", "3.4.4", "3.5.1/2.13")
	ws[1]["zone"] = model.SparkLabelValue
	ws = ws.With(model.WorkerDrained, sparktest.Workers("3.5.11")[0]).With(model.WorkerDead, ws[0])
	for require, want := range map[string]string{
		"any":                         "[3.4.4 4.3.0 4.0.5 3.5.10 3.5.9 3.5.1]",
		"3.5 build/3.4-3.5":           "[3.5.10 3.5.9]",
		"scala/2.12":                  "[3.4.4 3.5.10 3.5.9]",
		"scala/2.13":                  "[4.3.0 4.0.5 3.5.1]",
		"any zone":                    "[4.3.0 3.4.4]",
		"3.4 build/3.4-3.5-scala2.13": "[]",
	} {
		if got := fmt.Sprint(ws.Matching(labels(require))); got != want {
			t.Errorf("%s: got %s, want %s", require, got, want)
		}
	}
}

func TestWarning_NamesChoiceAndRemedy(t *testing.T) {
	t.Parallel()
	ws := sparktest.Workers("3.4.4 3.5.9 3.5.10 4.1.4")
	for require, want := range map[string]string{
		"3.5 build/3.4-3.5": "(workers have 3.5.9, 3.5.10), and executors run 3.5.10: set " + release.Property,
		"build/3.4-3.5":     "(workers have 3.4.4, 3.5.9, 3.5.10), and executors run 3.5.10",
		"build/4.1-4.2":     "(workers have 4.1.4), and executors run 4.1.4",
		"3.4 build/3.4-3.5": "",
		"4.2 build/4.1-4.2": "",
		"3.5.9":             "",
	} {
		pinned := labels(require)
		ws.Pin(pinned)
		if got := ws.Warning(pinned); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", require, got, want)
		}
	}
}
