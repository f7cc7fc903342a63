package spark

import (
	"os"
	"strings"
	"testing"
)

func chdirToSQLProject(t *testing.T) {
	t.Helper()
	chdirToProject(t)
	for _, name := range []string{"conf/report.sql", "conf/init.sql"} {
		if err := os.WriteFile(name, []byte("SELECT 1"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSparkSubmit_TakesTheOptionsOfSparkSQLAnywhere(t *testing.T) {
	chdirToSQLProject(t)
	for line, want := range map[string]string{
		"--hivevar a=1 --define b= -f conf/report.sql -d c=x=y -hiveconf d=4": "./report.sql --hivevar a=1 --hivevar b= --hivevar c=x=y --hiveconf d=4",
		"-i conf/init.sql conf/report.sql --database=shop":                    "./report.sql -i ./init.sql --database shop",
		"--project . conf/report.sql -i conf/init.sql":                        "./conf/report.sql -i ./conf/init.sql",
		"s3a://b/report.sql -i s3a://b/init.sql":                              "s3a://b/report.sql -i s3a://b/init.sql",
	} {
		_, req, _ := parseSpark(t, line)
		if got := req.Resource + " " + strings.Join(req.Args, " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestSparkSubmit_RefusesWhatSparkSQLWouldIgnore(t *testing.T) {
	chdirToSQLProject(t)
	for line, want := range map[string]string{
		"conf/report.sql 2026-11-30":     `argument "2026-11-30"`,
		"conf/report.sql --name daily":   "put other flags before the file",
		"conf/report.sql -e SELECT":      "put other flags before the file",
		"conf/report.sql --hivevar day":  "want NAME=VALUE",
		"conf/report.sql -i missing.sql": `-i "missing.sql"`,
		"-d day=1 conf/report.sql":       "means --detach",
		"--class Main conf/report.sql":   "does not apply to a SQL file",
		"--hivevar a=1 etl.py":           "applies only to a SQL file",
	} {
		if _, _, _, err := tryParseSpark(t, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
