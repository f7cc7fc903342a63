package spark

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
)

func TestSparkSubmit_RefusesOnlySubmitArgsThatChangeResults(t *testing.T) {
	const set = `os.environ["PYSPARK_SUBMIT_ARGS"] = `
	clitest.ChdirWith(t, map[string]string{
		"zone.py":    set + `"--conf spark.sql.session.timeZone=Asia/Tokyo pyspark-shell"`,
		"lines.py":   set + "(\n  '--driver-memory 4g '\n  '--conf spark.sql.sources.partitionOverwriteMode=dynamic '\n)",
		"tuning.py":  set + `"--conf spark.sql.shuffle.partitions=4 --packages a:b:1 pyspark-shell"`,
		"comment.py": "# " + set + `"--conf spark.sql.ansi.enabled=false"`,
	})
	for line, want := range map[string]string{
		"zone.py":  "add --conf spark.sql.session.timeZone=Asia/Tokyo",
		"lines.py": "add --conf spark.sql.sources.partitionOverwriteMode=dynamic",
		"PYSPARK_SUBMIT_ARGS=--conf=spark.sql.ansi.enabled=false tuning.py": "add --conf spark.sql.ansi.enabled=false",
		"-c spark.sql.session.timeZone=UTC zone.py":                         "",
		"tuning.py":  "",
		"comment.py": "",
	} {
		_, _, _, err := tryParseSpark(t, line)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
