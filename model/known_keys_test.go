package model

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestIsKnownKey_MatchesOnlyItsList(t *testing.T) {
	const known = `AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN AZURE_CLIENT_SECRET PGPASSWORD spark.executorEnv.AWS_SECRET_ACCESS_KEY
		spark.yarn.appMasterEnv.AWS_ACCESS_KEY_ID spark.hadoop.fs.s3a.secret.key spark.hadoop.fs.s3a.bucket.my.lake.access.key
		spark.hadoop.fs.azure.account.key.a.dfs.core.windows.net spark.hadoop.fs.azure.account.oauth2.client.secret
		spark.hadoop.fs.azure.sas.data.a.blob.core.windows.net spark.hadoop.fs.azure.sas.fixed.token.a.dfs.core.windows.net
		spark.hadoop.fs.gs.auth.service.account.private.key spark.hadoop.google.cloud.auth.client.secret
		spark.hadoop.javax.jdo.option.ConnectionPassword spark.sql.catalog.shop.password spark.sql.catalog.lake.jdbc.password
		spark.sql.catalog.lake.credential spark.sql.catalog.lake.s3.secret-access-key spark.sql.catalog.lake.hadoop.fs.s3a.secret.key
		spark.kafka.sasl.jaas.config spark.kafka.clusters.a.kafka.sasl.jaas.config`
	const others = `DB_PASSWORD AWS_REGION spark.executorEnv.HEARTH_SECRETS spark.executorEnv.spark.kafka.sasl.jaas.config
		spark.hadoop.fs.s3a.aws.credentials.provider spark.hadoop.fs.azure.account.keyprovider.a.dfs.core.windows.net
		spark.hadoop.fs.azure.sas.token.provider.type.a.dfs.core.windows.net spark.sql.catalog.token
		spark.sql.catalog.lake.token-refresh-enabled spark.security.credentials.retryWait spark.db.password`
	for want, names := range map[bool]string{true: known, false: others} {
		for name := range strings.FieldsSeq(names) {
			if got := IsKnownKey(name, "value"); got != want {
				t.Errorf("%s: got %t, want %t", name, got, want)
			}
		}
	}
	for _, value := range []string{"", "${env:KEY}", FormatEncrypted("0123456789ab", make([]byte, 29))} {
		if IsKnownKey("spark.hadoop.fs.s3a.secret.key", value) {
			t.Errorf("%q counts as a key in clear", value)
		}
	}
}

func TestDecrypted_RestoresEachPlaceInACopy(t *testing.T) {
	build := func(value, keytab string) ProcessSpec {
		return ProcessSpec{
			Command:         Command{Argv: []string{"a", "=", "k=" + value, "--conf=k=" + value}, Env: []string{"K=" + value, "E="}},
			SparkProperties: map[string]string{"spark.k": value, "spark.text": "hearth-encrypted:no"},
			Files:           []File{{Name: "kt", Data: []byte(keytab)}, {Name: "other", Data: []byte("text")}},
		}
	}
	value, keytab := FormatEncrypted("0123456789ab", make([]byte, 29)), FormatEncrypted("0123456789ab", make([]byte, 30))
	stored := build(value, keytab)
	got, complete := stored.Decrypted(map[string]Secret{value: "a=b", keytab: "\x05\x02\xff\xff"})
	if diff := cmp.Diff(build("a=b", "\x05\x02\xff\xff"), got) + cmp.Diff(build(value, keytab), stored); diff != "" || !complete {
		t.Errorf("complete: %t; -want +got:\n%s", complete, diff)
	}
	if _, complete := stored.Decrypted(map[string]Secret{value: "a"}); complete {
		t.Error("it is complete without the keytab")
	}
	if shown := strings.Join(Redact(stored.Command.Argv), " "); strings.Contains(shown, value) {
		t.Errorf("got %s, want masked values", shown)
	}
}

func TestSecretHint_DoesNotTakeAKnownKeyForAPath(t *testing.T) {
	spec := ProcessSpec{SparkProperties: map[string]string{"spark.hadoop.fs.s3a.secret.key": "/Ab3", "spark.db.password": "/etc/pw"}}
	for _, got := range []string{spec.ClearKeysWarning(), SecretHint(nil, spec.SparkProperties)} {
		if want := "spark.hadoop.fs.s3a.secret.key may hold"; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want it to start with %q", got, want)
		}
	}
}
