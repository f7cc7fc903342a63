package submit

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/support/sparktest"
)

func TestSelectSpark_TreatsVersionAsPreference(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ installed, version, scala, property, want, warning string }{
		{"3.5.10 3.5.1", "3.5.1", "", "", "3.5.1", ""},
		{"4.3.0 3.5.10", "3.5.1", "", "", "3.5", ""},
		{"4.0.5 4.2.1 4.3.0", "4.1.0", "", "", "4.2", "no worker has Spark 4.1, so the driver runs on Spark 4.2: set"},
		{"3.5.10 4.0.5 4.2.1", "4.10.0", "", "", "4.2", "no worker has Spark 4.10"},
		{"4.3.0", "3.5.1", "", "", "any", "no worker has Spark 3.5, so the driver runs on Spark 4.3: set"},
		{"", "3.5.1", "", "", "any", ""},
		{"3.5.10 4.3.0", "", "", "", "any", ""},
		{"3.5.10 4.3.0", "4.3.0", "", "4.0.5", "4.0.5", ""},
		{"3.4.4 3.5.10", "3.4", "2.12", "", "3.4 build/3.4-3.5", ""},
		{"3.5.10 4.3.0", "3.5", "2.13", "", "scala/2.13", "no worker has Spark 3.5"},
		{"4.3.0", "3.5", "2.12", "", "scala/2.12", ""},
		{"4.0.5 4.3.0", "", "2.13", "", "scala/2.13", "is unknown, so the driver runs on Spark 4.0 or 4.3: set"},
	} {
		r := jar(VersionProperty + "=" + tc.property)
		r.Version, r.Scala = tc.version, tc.scala
		r, warning := r.SelectSpark(sparktest.Workers(tc.installed))
		got := strings.ReplaceAll(strings.Join(slices.Sorted(maps.Keys(specOf(t, r).Require)), " "), "spark/", "")
		if got != tc.want || !strings.Contains(warning, tc.warning) || tc.warning == "" && warning != "" {
			t.Errorf("%+v: got labels %q and warning %q", tc, got, warning)
		}
	}
}
