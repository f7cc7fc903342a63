package sparkconf

import (
	"errors"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestNormalize_WritesWhatSparkReads(t *testing.T) {
	for _, tc := range []struct{ name, typed, want string }{
		{"executor.memory", "1.5g", "1536m"},
		{"executor.memory", "8 GB", "8g"},
		{"executor.memory", "8GiB", "8g"},
		{"executor.memory", "2048", "2g"},
		{"executor.memory", "4G", "4G"},
		{"driver.memory", "2147483648b", "2g"},
		{"executor.memoryOverhead", "1.5g", "1536m"},
		{"executor.memoryOverhead", "8Gi", "8g"},
		{"executor.memoryOverhead", "512", "512"},
		{"executor.pyspark.memory", "1.3g", "1331m"},
		{"memory.offHeap.size", "1.5 GiB", "1536m"},
		{"memory.offHeap.size", "1073741824", "1073741824"},
		{"driver.maxResultSize", "0.5k", "512b"},
		{"shuffle.file.buffer", "1.5MiB", "1536k"},
		{"sql.autoBroadcastJoinThreshold", "-1", "-1"},
		{"sql.files.maxPartitionBytes", "${env:SIZE}", "${env:SIZE}"},
		{"network.timeout", "2 hours", "7200s"},
		{"network.timeout", "10min", "10min"},
		{"network.timeout", "600", "600"},
		{"locality.wait", "1.5s", "1500000us"},
		{"executor.cores", "4.0", "4"},
		{"executor.resource.gpu.amount", "1.0", "1"},
		{"driver.supervise", "1", "true"},
		{"sql.adaptive.enabled", "Off", "false"},
		{"executor.memory", "", ""},
		{"app.name", "1.5g", "1.5g"},
		{"myapp.enabled", "yes", "yes"},
	} {
		name := "spark." + tc.name
		props := map[string]string{name: tc.typed}
		if got, err := Normalize(props)[name], CheckValues(props); got != tc.want || err != nil {
			t.Errorf("%s=%q: got %q, %v; want %q", name, tc.typed, got, err, tc.want)
		}
	}
}

func TestCheckValues_NamesThePropertyAndTheRule(t *testing.T) {
	for _, tc := range []struct{ name, value, want string }{
		{"spark.executor.memory", "1,5g", `spark.executor.memory="1,5g": unknown unit`},
		{"spark.executor.memory", "2g # more", "unknown unit"},
		{"spark.driver.maxResultSize", "1.5", "unknown unit"},
		{"spark.network.timeout", "long", "must be a duration"},
		{"spark.executor.instances", "2.5", "whole number"},
		{"spark.eventLog.enabled", `"true"`, "true or false"},
		{"spark.executor.memory ", "2g", `"spark.executor.memory": the name is followed by ' '`},
		{"spark.password\u00a0hunter2", "", `"spark.password": the name is followed by '\u00a0'; write`},
	} {
		props := map[string]string{tc.name: tc.value}
		if err := CheckValues(props); !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%q=%q: got %v, want %s", tc.name, tc.value, err, tc.want)
		}
		if got := Normalize(props)[tc.name]; got != tc.value {
			t.Errorf("%q=%q became %q", tc.name, tc.value, got)
		}
	}
}

func TestSplitAssignment_TrimsBothParts(t *testing.T) {
	for _, text := range []string{"spark.a=b = c", "spark.a = b = c", " spark.a\u00a0=\tb = c ", "\u200bspark.a=b = c"} {
		if name, value, ok := SplitAssignment(text); name != "spark.a" || value != "b = c" || !ok {
			t.Errorf("%q: got %q, %q, %v", text, name, value, ok)
		}
	}
}

func TestSplitAssignment_KeepsTheValueAsSparkSubmitDoes(t *testing.T) {
	for text, want := range map[string]string{
		"spark.sep=\t": "\t", "spark.sep=, ": ", ", " spark.sep= a": " a", "spark.sep= ": " ",
		"spark.executor.memory= 2g ": "2g", "spark.network.timeout=\t10s ": "10s", "spark.cores.max= 4 ": "4",
		"spark.speculation=true ": "true", "policy= fair ": "fair",
	} {
		name, value, _ := SplitAssignment(text)
		if got := Normalize(map[string]string{name: value})[name]; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
