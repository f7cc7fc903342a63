package submit

import (
	"strings"
	"testing"
)

func TestSparkScriptWarning(t *testing.T) {
	const local, open = "local mode", "anyone"
	for line, want := range map[string]string{
		"spark-sql -f report.sql":                    local,
		"/opt/spark/bin/spark-submit job.py":         local,
		"bash -ec cd etl && A=1 pyspark <job.py":     local,
		"sh -c spark-shell -i job.scala":             local,
		"sbin/start-thriftserver.sh --master local":  open,
		"spark-submit --master local[4] job.py":      "",
		"spark-submit --properties-file own job.py":  "",
		"pip install pyspark":                        "",
		"python pyspark-job.py /opt/bin/spark-shell": "",
	} {
		got := sparkScriptWarning(strings.Fields(line), nil)
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
