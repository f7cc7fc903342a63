package sparkconf_test

import (
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestMerge_CombinesLists(t *testing.T) {
	for _, tc := range []struct{ name, inherited, own, want string }{
		{"spark.executor.memory", "1g", "2g", "2g"},
		{"spark.jars.packages", "org:iceberg:1, org:pg:1", "org:pg:2,com:pg:1", "org:pg:2,com:pg:1,org:iceberg:1"},
		{"spark.jars.packages", "org:iceberg:1", "", ""},
		{"spark.jars.repositories", "https://a", "https://b", "https://b,https://a"},
		{"spark.jars", "/opt/a.jar,/opt/b.jar,/opt/*.jar", "./b.jar,/my/*.jar", "./b.jar,/my/*.jar,/opt/a.jar,/opt/*.jar"},
		{"spark.archives", "/a.tgz#env,/b.tgz#data", "./c.tgz#env", "./c.tgz#env,/b.tgz#data"},
		{"spark.sql.extensions", "Iceberg,Sedona", "Delta, Sedona", "Iceberg,Delta, Sedona"},
		{"spark.driver.extraClassPath", "${env:A}/*:/b", "${env:C}/*:/b", "${env:C}/*:/b:${env:A}/*"},
		{model.SparkSecretsProperty, "DB=shared,file:KEY=key,S3=s3", "DB=mine,KEY=own", "S3=s3,DB=mine,KEY=own"},
		{model.SparkSecretsProperty, "DB=shared", ",API=mine", ",API=mine"},
		{"spark.jars", "/a.jar", ",/b.jar", ",/b.jar,/a.jar"}, // as from JARS="$JARS,$jar"
		{"spark.jars.packages", "org:runtime-3.5_2.12:1,org:delta_2.12:1", "org:runtime-4.0_2.13:1,org:delta_2.13:2", "org:runtime-4.0_2.13:1,org:delta_2.13:2"},
		{"spark.executorEnv.PYTHONPATH", "/opt/lib", "mine", "mine:/opt/lib"},
		{
			"spark.driver.extraJavaOptions", `-Da="x y" -Db='1 2' -XX:+UseG1GC --add-opens p -javaagent:/j.jar=1`,
			"-Da=z -XX:+UseZGC --add-opens q -javaagent:/j.jar=2", "-Db='1 2' --add-opens p -Da=z -XX:+UseZGC --add-opens q -javaagent:/j.jar=2",
		},
	} {
		got := sparkconf.Merge(map[string]string{tc.name: tc.inherited}, nil, map[string]string{tc.name: tc.own})
		if got[tc.name] != tc.want {
			t.Errorf("%s: %q over %q is %q, want %q", tc.name, tc.own, tc.inherited, got[tc.name], tc.want)
		}
	}
}

func TestMerge_OwnValueReplacesAnInheritedSecret(t *testing.T) {
	defaults := map[string]string{model.SparkSecretsProperty: "A=a,file:B=b,C=c,spark.db.user=d"}
	got := sparkconf.Merge(defaults, map[string]string{"spark.executorEnv.A": "1", "spark.executorEnv.B": "2", "spark.db.user": "ann"})
	if got[model.SparkSecretsProperty] != "C=c" {
		t.Errorf("got the secrets %q, want only C", got[model.SparkSecretsProperty])
	}
}
