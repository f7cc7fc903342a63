package model

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/testtier"
)

func TestRedact_MasksSecrets(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ argv, want string }{ // arguments are separated by |
		{"run|--password|a b|TOKEN=c d|--user|ann", "run|--password|#|TOKEN=#|--user|ann"},
		{"--conf|fs.azure.account.key.acct.dfs.core.windows.net=a2V5==", "--conf|fs.azure.account.key.acct.dfs.core.windows.net=#"},
		{"jdbc:mysql://db/sales?user=ann&password=pw&ssl=true", "jdbc:mysql://db/sales?user=ann&password=#&ssl=true"},
		{"url=jdbc:sqlserver://db:1433;user=ann@corp;Password={p;w};encrypt=true", "url=jdbc:sqlserver://db:1433;user=ann@corp;Password=#;encrypt=true"},
		{"--url=jdbc:postgresql://ann:p@w@db:5432/sales", "--url=jdbc:postgresql://ann:#@db:5432/sales"},
		{"https://ann:pw@host/?token=t", "https://ann:#@host/?token=#"},
		{"jdbc:oracle:thin:ann/pw@db:1521/sales", "jdbc:oracle:thin:ann/#@db:1521/sales"},
		{"spark.driver.extraJavaOptions=-Dpassword=pw -Xss4m", "spark.driver.extraJavaOptions=-Dpassword=# -Xss4m"},
		{`-Xss4m -Da.secret="p w" -Db.apiKey=k`, "-Xss4m -Da.secret=# -Db.apiKey=#"},
		{"--private-key|-----BEGIN KEY-----\nx|--db-pass|-x|--day|7", "--private-key|#|--db-pass|#|--day|7"},
		{"--conf=spark.db.pass=a;b c|-Dpw=x", "--conf=spark.db.pass=#|-Dpw=#"},
		{"s3a://AKIA:se/cret@bucket/x|https://ghp_x@host/r|redis://:pw@host", "s3a://AKIA:#@bucket/x|https://#@host/r|redis://:#@host"},
		{"ann:pw@tcp(db:3306)/sales|host=db password=pw port=1", "ann:#@tcp(db:3306)/sales|host=db password=# port=1"},
		{"https://b/o?X-Amz-Credential=c&X-Amz-Expires=60&X-Amz-Signature=s", "https://b/o?X-Amz-Credential=#&X-Amz-Expires=60&X-Amz-Signature=#"},
		{"https://b/o?sv=2024&sig=s%3D", "https://b/o?sv=2024&sig=#"},
		{"curl|-H|Authorization: Bearer t|--header=X-Api-Key: k|-u|ann:pw", "curl|-H|Authorization: #|--header=X-Api-Key: #|-u|#"},
		{`{"user": "ann", "password": "p\"w"}`, `{"user": "ann", "password": #}`},
		{`sh|-c|DB_PASS=a\ b load --key 'k 1' --day 7; run --pwd \` + "\n pw", `sh|-c|DB_PASS=# load --key # --day 7; run --pwd \` + "\n #"},
		{`bash|-ec|curl -H "Authorization: Basic x" -u ann:pw --conf 'a.token=t u' url`, `bash|-ec|curl -H "Authorization: #" -u # --conf 'a.token=#' url`},
		{`Command '['load', '--db-pass', 'pw']' failed`, `Command '['load', '--db-pass', #]' failed`},
	} {
		want := strings.Split(strings.ReplaceAll(tc.want, "#", redacted), "|")
		if diff := cmp.Diff(want, Redact(strings.Split(tc.argv, "|"))); diff != "" {
			t.Errorf("Redact(%q) (-want +got):\n%s", tc.argv, diff)
		}
	}
}

func TestRedact_Names(t *testing.T) {
	t.Parallel()
	for name := range strings.FieldsSeq(`pass db-pass dbpass PGPASSWORD DB_PASS_PROD passwd pwd MYSQL_PWD db.pw storepass passin key ssh-key
		SIGNING_KEY_2 sshKey APIKey credentials creds auth basicAuth dsn SENTRY_DSN authtoken SASToken client_secret connectionString`) {
		for _, argv := range [][]string{
			{"--" + name, "hunter2"},
			{"--" + name + "=hunter2"},
			{"-D" + name + "=hunter2"},
			{"--conf", "spark." + name + "=hunter2"},
			{"sh", "-c", "run --" + name + " hunter2 && " + name + `="a hunter2" run`},
		} {
			if got := strings.Join(Redact(argv), " "); strings.Contains(got, "hunter2") {
				t.Errorf("Redact(%q) = %s", argv, got)
			}
		}
	}
}

func TestRedact_KeepsOrdinaryText(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"spark://m1:7077,m2:7077 abfs://data@acct/x a=b=c http://host:8080/a@b http://[::1]:80/a@b image:1@sha256:ab git@host:repo",
		"train --tokenizer bert --max-tokens 100 --passes 3 --author ann --keyspace sales --key-column id --sort-key day",
		"psql --no-password sales --password --verbose --token-file /etc/token --secret-name db --password-stdin host",
		"--conf spark.authenticate=true --conf spark.ssl.needClientAuth=true -Dkey.serializer=Text docker run -u 1000:1000",
		`invalid token: EOF; KeyError: 'key'; open "secret": permission denied; the password is wrong`,
	} {
		if got := strings.Join(Redact(strings.Fields(line)), " "); got != line {
			t.Errorf("Redact:\n got %s\nwant %s", got, line)
		}
		if got := RedactText(line); got != line {
			t.Errorf("RedactText:\n got %s\nwant %s", got, line)
		}
	}
}

// In quadratic time, these exceed the timeout of the test binary.
func TestRedactText_LinearTime(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for _, unit := range []string{"key:", "-u="} {
		if text := strings.Repeat(unit, 100_000); RedactText(text) != text {
			t.Errorf("repetitions of %q were changed", unit)
		}
	}
}
