//go:build e2e && spark

package spark

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// kerberizedKafka overrides the listeners of kafkaProperties, so that clients must log in.
const kerberizedKafka = kafkaProperties + `listeners=SASL_PLAINTEXT://kafka.example.org:9092,CONTROLLER://localhost:9093,PLAINTEXT://localhost:9094
listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
sasl.kerberos.service.name=kafka
listener.name.sasl_plaintext.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
  storeKey=true keyTab="/home/root/services.keytab" principal="kafka/kafka.example.org@EXAMPLE.ORG";
`

// describesKeys follows the guide's program. The values are reversed, because the masters store the output.
const describesKeys = `
import os
def describe(_):
    assert open('conf/etl.keytab', 'rb').read() == open('etl.keytab', 'rb').read()
    return f"{os.environ['AWS_SECRET_ACCESS_KEY'][::-1]} {open('conf/app.yml').read()}"
print("driver", describe(0), spark._jsc.hadoopConfiguration().get("fs.azure.account.key")[::-1])
print("executor", *spark.sparkContext.range(1, numSlices=1).map(describe).collect())
open("result.txt", "w").close()
`

func TestSparkTools_KerberosKafka(t *testing.T) {
	const section = "Connect to Kafka or a database"
	g := newRealmGuide(t, "4.1.4")
	g.page = e2e.RepoPath("examples/kerberos/README.md")
	g.mirrorMaven(t)
	g.startKafka(t, kerberizedKafka)
	g.client.write(t, "/home/ann/topic.py", g.block(t, section, "python"))
	g.wantShownOutput(t, section)

	g.client.shell(t, ann, "mkdir -p shop/conf; cp etl.keytab shop; cp etl.keytab shop/conf; printf beside >shop/conf/app.yml")
	g.client.write(t, "/home/ann/shop/topic.py", g.block(t, section, "python")+describesKeys)
	inProject := strings.Replace(g.block(t, section, "sh"), "--files etl.keytab", "--name keys --project . --include etl.keytab "+
		"--include conf/etl.keytab -e AWS_SECRET_ACCESS_KEY=planted-aws -c spark.hadoop.fs.azure.account.key=planted-azure", 1)
	wantMatches(t, g.run(t, "cd shop\n"+inProject).Succeed(t), "6 messages", "driver swa-detnalp beside eruza-detnalp", "executor swa-detnalp beside")
	const list = "for job in topic.py keys; do hearth job download --dry-run $job || true; done"
	if out := g.client.shell(t, ann, list); !strings.Contains(out, "result.txt") || strings.Contains(out, "keytab") {
		t.Errorf("want the result and no keytab among the downloads:\n%s", out)
	}

	keytab, err := os.ReadFile(g.client.path("/home/ann/etl.keytab"))
	if err != nil {
		t.Fatal(err)
	}
	key, readable := keytab[len(keytab)-20:len(keytab)-4], false // an entry ends with its key and the key's version
	for _, h := range g.hosts {
		for name := range strings.FieldsSeq(h.shell(t, "root", "find /var/lib/hearth* -path '*master*' -type f")) {
			data, _ := os.ReadFile(h.path(name)) // it may be gone
			readable = readable || bytes.Contains(data, []byte("Krb5LoginModule"))
			if bytes.Contains(data, key) || bytes.Contains(data, []byte("planted-")) {
				t.Errorf("%s has a key in clear", name)
			}
		}
	}
	if !readable {
		t.Error("the search cannot read the masters' state")
	}
}
