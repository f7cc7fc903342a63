package submit

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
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

func TestExposureWarning_NamesOnlyServedFiles(t *testing.T) {
	const private = "./uploaded.conf,s3a://bucket/a.conf,local:/b.conf"
	for _, tc := range []struct{ version, resource, files, want string }{
		{"4.3.0", "file:/app.jar", private + ", /etc/db.conf#x", "download app.jar, db.conf;"},
		{"4.3.0", "file:/app.py", private, ""},
		{"3.5.10", "file:/app.jar", "/etc/db.conf", ""},
	} {
		r := Request{Resource: tc.resource, Properties: map[string]string{"spark.files": tc.files}}
		got := r.ExposureWarning(model.DriverSpec{}, release.Workers{{model.SparkVersionLabel(tc.version): model.SparkLabelValue}})
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
