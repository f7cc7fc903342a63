//go:build e2e && spark

package spark

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// Beeline's launcher adds Java options of its own, so this client is a plain JVM with only those of the guide.
func TestSparkTools_JDBCClientReadsEachType(t *testing.T) {
	s := guideSpark(t, "4.1.4")[0]
	r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
	r.withConnect(t, e2e.SparkConf{"spark.ui.enabled": "false"})
	r.operate(t, "settings", "set", "default_cores=1")
	g := r.page("examples/bi-tools/README.md")
	setting := func(name string) string {
		return regexp.MustCompile(`(?m)^\| ` + name + " \\|.*`(.*)` \\|$").FindStringSubmatch(e2e.ReadText(t, g.page))[1]
	}
	exports, _, _ := strings.Cut(g.block(t, "Query with Beeline", "sh"), "\nbeeline")
	url := strings.Replace(setting("URL"), "TOKEN", "$(cat token)", 1)
	script := r.page("docs/users/integrations/jdbc.md").block(t, "Trust the cluster", "sh") + exports + fmt.Sprintf(`
		unset SPARK_REMOTE
		java $SPARK_BEELINE_OPTS %s -cp '%s/jars/connect-repl/*:%[2]s/jars/*' %s %s JdbcTypes "%s"`,
		setting("Java options"), rigSparkHome(s), janino, r.share(t, e2e.SparkTestdata(t, "JdbcTypes.java")), url)
	var want []string
	for expression, result := range map[string]string{
		"true": "true", "1Y": "1", "2S": "2", "3": "3", "4L": "4", "1.5F": "1.5", "2.5D": "2.5", "12.30": "12.30",
		"'text'": "text", "X'01'": "[B@", "NULL": "null",
		"DATE '2026-11-30'":                   "2026-11-30",
		"TIMESTAMP '2026-11-30 06:15:00'":     "2026-11-30 06:15:00",
		"TIMESTAMP_NTZ '2026-11-30 06:15:00'": "2026-11-30T06:15",
		"INTERVAL 1 DAY":                      "PT24H",
		"INTERVAL 1 MONTH":                    "P1M",
		"array(1, 2)":                         "ArraySeq(1, 2)",
		"map(1, 2)":                           "Map(1 -> 2)",
		"struct(1, 2)":                        "[1,2]",
	} {
		script += fmt.Sprintf(" %q", expression)
		want = append(want, regexp.QuoteMeta(expression+" = "+result))
	}
	wantMatches(t, g.run(t, script).Succeed(t), want...)
}
