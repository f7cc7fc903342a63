package model

import (
	"errors"
	"strings"
	"testing"
)

func TestParseSecrets_RefusesTargetsThatLeak(t *testing.T) {
	const valid = "DB=a,file:KEY=b,spark.hadoop.fs.s3a.secret.key=c,spark.sql.catalog.shop.password=a"
	if got, err := ParseSecrets("DB=old", "", valid); err != nil || FormatSecrets(got) != valid {
		t.Errorf("got %v, %v, want %s", got, err, valid)
	}
	for list := range strings.FieldsSeq(`hunter2 JBSWY3DPEHPK3PXP DB=hunter2! DB= =a file:../x=a file:spark.a=a DB=a,file:DB=a HEARTH_APP_ID=a
		HEARTH_SECRET_PROPERTIES=a JAVA_TOOL_OPTIONS=a spark.executorEnv.DB=a spark.executor.extraJavaOptions=a spark.ssl.keyPassword=a
		spark.driver.extraJavaOptions=a spark.authx=a spark.rpc.x=a spark.network.x=a spark.db.port=a spark.app.name=a spark.eventLog.dir=a`) {
		if _, err := ParseSecrets(list); !errors.Is(err, ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want ErrInvalid without the value", list, err)
		}
	}
	if validateSecrets(map[string]string{"spark.a": "a"}, false) == nil {
		t.Error("a job may have a Spark property")
	}
}

func TestSecretHint_NamesOnlyLikelyPasswords(t *testing.T) {
	got := SecretHint([]string{"PGPASSWORD=x", "URL=postgres://u:x@h", "LANG=C", "GOOGLE_APPLICATION_CREDENTIALS=/etc/a"},
		map[string]string{"spark.a.password": "x", "spark.b.password": "${env:B}", SparkSecretsProperty: "PASSWORD=db", SparkRequirementsProperty: "tiktoken==1"})
	if want := "PGPASSWORD, URL, spark.a.password may hold"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want the prefix %q", got, want)
	}
}

func TestParseSecrets_BareVariableNamesItsSecret(t *testing.T) {
	if got, err := ParseSecrets("DB_PASSWORD"); err != nil || FormatSecrets(got) != "DB_PASSWORD=DB_PASSWORD" {
		t.Errorf("got %v, %v", got, err)
	}
}
