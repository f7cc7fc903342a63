//go:build e2e && spark

package spark

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

const (
	// tokenLifeSeconds is both the renewal interval and the maximum lifetime of a delegation token.
	tokenLifeSeconds = 60
	// hadoopsSpark has the Hadoop release of tools/install-yarn.sh.
	hadoopsSpark = "4.3.0"
)

// krb5Conf takes the port of the KDC.
const krb5Conf = `[libdefaults]
default_realm = EXAMPLE.ORG
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
rdns = false
udp_preference_limit = 1
[realms]
EXAMPLE.ORG = {
  kdc = hadoop.example.org:%d
}
`

// createRealm leaves a keytab for each principal in /home/root. stale.keytab has an earlier key of report.
const createRealm = `cd /home/root; export PATH=$PATH:/usr/sbin KRB5_KDC_PROFILE=$PWD/kdc.conf
printf '[realms]\nEXAMPLE.ORG = {\ndatabase_name = /home/root/realm\nkey_stash_file = /home/root/stash\n}\n' >kdc.conf
kdb5_util create -s -P unused
kadmin.local <<END
addprinc -randkey +requires_preauth etl
addprinc -randkey +requires_preauth report
addprinc -randkey hdfs/hadoop.example.org
addprinc -randkey hive/hadoop.example.org
addprinc -randkey kafka/kafka.example.org
ktadd -k etl.keytab etl
ktadd -k stale.keytab report
ktadd -k report.keytab report
ktadd -k services.keytab hdfs/hadoop.example.org hive/hadoop.example.org kafka/kafka.example.org
END
`

func siteXML(properties map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		fmt.Fprintf(&text, "<property><name>%s</name><value>%s</value></property>\n", name, properties[name])
	}
	return "<configuration>\n" + text.String() + "</configuration>\n"
}

// kerberizedSites returns Hadoop's files. The daemons and the workers have the same.
func kerberizedSites() map[string]string {
	const hdfs, keytab = "hdfs/hadoop.example.org@EXAMPLE.ORG", "/home/root/services.keytab"
	life := fmt.Sprint(tokenLifeSeconds * 1000)
	return map[string]string{
		"core-site.xml": siteXML(map[string]string{
			"fs.defaultFS": "hdfs://hadoop.example.org:8020", "hadoop.security.authentication": "kerberos",
			"hadoop.proxyuser.hive.hosts": "*", "hadoop.proxyuser.hive.users": "*",
			"hadoop.proxyuser.etl.hosts": "*", "hadoop.proxyuser.etl.users": "report",
		}),
		"hdfs-site.xml": siteXML(map[string]string{
			"dfs.namenode.kerberos.principal": hdfs, "dfs.namenode.keytab.file": keytab,
			"dfs.datanode.kerberos.principal": hdfs, "dfs.datanode.keytab.file": keytab,
			"dfs.web.authentication.kerberos.principal": hdfs, "dfs.datanode.hostname": "hadoop.example.org",
			"dfs.namenode.datanode.registration.ip-hostname-check": "false", "dfs.replication": "1",
			"dfs.block.access.token.enable": "true", "dfs.data.transfer.protection": "authentication",
			"ignore.secure.ports.for.testing":              "true",
			"dfs.namenode.delegation.token.renew-interval": life, "dfs.namenode.delegation.token.max-lifetime": life,
		}),
		"hive-site.xml": siteXML(map[string]string{
			"hive.metastore.uris": "thrift://hadoop.example.org:9083", "hive.metastore.sasl.enabled": "true",
			"hive.metastore.warehouse.dir":        "hdfs://hadoop.example.org:8020/warehouse",
			"hive.metastore.kerberos.principal":   "hive/hadoop.example.org@EXAMPLE.ORG",
			"hive.metastore.kerberos.keytab.file": keytab,
		}),
	}
}

// newRealmGuide returns an installed cluster whose client host also runs a KDC. Ann has etl.keytab.
func newRealmGuide(t *testing.T, sparkVersion string) *guide {
	t.Helper()
	if _, err := os.Stat("/usr/sbin/krb5kdc"); err != nil {
		t.Skip("needs krb5-kdc, which `make -C test/e2e spark` installs on Debian")
	}
	g := newInstalledGuide(t, "docs/users/kerberos.md", sparkVersion)
	for _, h := range append(g.others(nil), g.client) {
		h.shell(t, "root", "rm -f /etc/krb5.conf")
		h.write(t, "/etc/krb5.conf", fmt.Sprintf(krb5Conf, 88))
	}
	g.client.shell(t, "root", createRealm+"install -m 600 -o ann etl.keytab ~ann")
	g.serve(t, 88, "KRB5_KDC_PROFILE=/home/root/kdc.conf exec /usr/sbin/krb5kdc -n")
	return g
}

// newKerberosGuide is newRealmGuide with HDFS and a metastore. The returned Bob has report.keytab and stale.keytab.
func newKerberosGuide(t *testing.T, s e2e.SparkInstall) (ann, bob *guide) {
	t.Helper()
	g := newRealmGuide(t, s.Version)
	recipe := e2e.RepoPath("examples/hive/README.md")
	for _, h := range append(g.others(nil), g.client) {
		h.shell(t, "root", "mkdir -p /etc/hadoop/conf")
		for name, text := range kerberizedSites() {
			h.write(t, "/etc/hadoop/conf/"+name, text)
		}
		if h != g.client {
			e2e.NewGuide(recipe).Run(t, h.as("root"), "", e2e.DocBlocks(t, recipe, "## Configure the workers", "sh")[0])
		}
	}
	g.startKerberizedHadoop(t)
	g.awaitHealthy(t)
	g.operate(t, "settings", "set", "spark.sql.catalogImplementation=hive", "spark.security.credentials.renewalRatio=0.5")
	g.client.shell(t, rigOperator, "hearth user add bob")
	g.client.shell(t, "root", `useradd -m -U bob; cd /home/root
		install -m 600 -o bob report.keytab stale.keytab ~admin/bob.login ~bob`)
	g.client.shell(t, "bob", "hearth login bob.login")
	other := *g
	other.user = "bob"
	return g, &other
}

// hdfsShell returns a command that runs `hdfs dfs` as the superuser.
func (g *guide) hdfsShell(t *testing.T) string {
	t.Helper()
	return "KRB5PRINCIPAL=hdfs/hadoop.example.org KRB5KEYTAB=/home/root/services.keytab " + g.hadoopJava(t) + "org.apache.hadoop.fs.FsShell "
}

func (g *guide) hadoopJava(t *testing.T) string {
	t.Helper()
	return "java " + e2e.QuickJVM + " -Xmx400m -Dlog4j2.level=INFO -cp '/etc/hadoop/conf:" + g.shared + "/hadoop/*' "
}

func (g *guide) startKerberizedHadoop(t *testing.T) {
	t.Helper()
	jars := e2e.RepoPath(".cache/peers/yarn")
	e2e.RunInstaller(t, "tools/install-yarn.sh", jars)
	e2e.RunInstaller(t, "tools/install-spark.sh", hadoopsSpark)
	e2e.RunTool(t, "", "cp", "-r", jars, g.shared+"/hadoop")
	e2e.RunTool(t, "", "cp", "-r", e2e.FindSpark(t, hadoopsSpark).Home+"/jars/.", g.shared+"/hadoop")
	java := g.hadoopJava(t)
	hdfs := java + "org.apache.hadoop.hdfs.server."
	g.serve(t, 8020, hdfs+"namenode.NameNode -format\n"+hdfs+"namenode.NameNode")
	g.serve(t, 9866, hdfs+"datanode.DataNode").AwaitLog(t, "Successfully sent block report")
	g.client.shell(t, "root", g.hdfsShell(t)+"-D fs.permissions.umask-mode=000 -mkdir /warehouse /tmp /data")
	g.serve(t, 9083, "mkdir hive; cp /etc/hadoop/conf/* hive; sed -i /metastore.uris/d hive/hive-site.xml\n"+
		strings.Replace(java, "/etc/hadoop/conf", "hive", 1)+"-Ddatanucleus.schema.autoCreateAll=true "+
		"-Dhive.metastore.schema.verification=false -Dhive.async.log.enabled=false org.apache.hadoop.hive.metastore.HiveMetaStore")
}

// startSecondNameNode returns the URL of a file system without a DataNode, on which every user is a superuser.
func (g *guide) startSecondNameNode(t *testing.T) string {
	t.Helper()
	const url = "hdfs://hadoop.example.org:8021"
	nameNode := g.hadoopJava(t) + "org.apache.hadoop.hdfs.server.namenode.NameNode -D fs.defaultFS=" + url +
		" -D dfs.namenode.name.dir=/home/root/second -D dfs.namenode.http-address=0.0.0.0:9871 -D dfs.permissions.enabled=false"
	g.serve(t, 8021, nameNode+" -format\n"+nameNode)
	return url
}
