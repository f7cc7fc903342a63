package sparkconf

import (
	"strings"
	"testing"
)

func TestFileWarnings_NameCommentsAndQuotes(t *testing.T) {
	for line, want := range map[string]string{
		"spark.a /shared/wh # team": "a line of its own", `spark.a="secret"`: "its quotes", "spark.a “secret”": "its quotes",
		"spark.archives env.zip#env": "", `spark.driver.extraJavaOptions "-Da=b c"`: "", `spark.a "b","c"`: "",
	} {
		props, err := Parse([]byte(line))
		got := strings.Join(FileWarnings(props), "")
		if err != nil || (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, %v; want %q", line, got, err, want)
		}
	}
}
