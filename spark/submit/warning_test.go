package submit

import (
	"strings"
	"testing"
)

func TestWarning_NamesSettingsWithoutEffect(t *testing.T) {
	t.Parallel()
	r := jar("spark.a={{A}}", "spark.b=-Did={{APP_ID}}", "spark.ssl.useNodeLocalConf=true")
	r.Env = map[string]string{"KEY": "{{KEY}}"}
	for _, want := range []string{"not expanded in spark.a, KEY;", "useNodeLocalConf has no"} {
		if got := r.Warning(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
	if got := jar("spark.ssl.useNodeLocalConf=false").Warning(); got != "" {
		t.Errorf("got %q, want no warning", got)
	}
}
