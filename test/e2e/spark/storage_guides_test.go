//go:build e2e && spark

package spark

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// newInstalledGuide lets Ann follow a page on a cluster from the install guide. She has no
// account on the workers. The page's services run on the client host, whose network namespace has their usual ports free.
func newInstalledGuide(t *testing.T, page, sparkVersion string) *guide {
	t.Helper()
	r := newGuideRig(t, guideSpark(t, sparkVersion)[0])
	for _, h := range append(r.others(nil), r.client) {
		// A page may change Spark's directory, which all tests share.
		h.shell(t, "root", fmt.Sprintf(`echo %s {kafka,hadoop,s3}.example.org >>/etc/hosts
			mkdir -m 755 /home/root/{upper,work}
			mount -t overlay overlay -o lowerdir=%s,upperdir=/home/root/upper,workdir=/home/root/work %[2]s`, r.client.Addr, r.spark().Home))
	}
	r.install(t, installStep, "root", r.hosts...)
	r.logIn(t)
	r.step(t, "5. Add a user")
	r.client.shell(t, "root", "install -m 600 -o ann ~admin/ann.login ~ann")
	r.client.shell(t, ann, "hearth login ann.login")
	r.operate(t, "settings", "set", "spark.cores.max=1", "spark.ui.enabled=false",
		"spark.driver.defaultJavaOptions="+e2e.QuickJVM, "spark.executor.defaultJavaOptions="+e2e.QuickJVM)
	return r.page(page)
}

// mirrorMaven makes drivers download their packages from a copy of the artifacts in tools/jars.txt.
func (g *guide) mirrorMaven(t *testing.T) {
	t.Helper()
	e2e.RunTool(t, "", "cp", "-r", e2e.RunInstaller(t, "tools/install-jars.sh"), g.shared+"/maven")
	g.client.write(t, g.shared+"/ivy.xml", `<ivysettings><settings defaultResolver="mirror"/><resolvers>
		<ibiblio name="mirror" m2compatible="true" root="file://`+g.shared+`/maven/"/></resolvers></ivysettings>`)
	g.operate(t, "settings", "set", "spark.jars.ivySettings="+g.shared+"/ivy.xml")
}

// wantShownOutput runs the commands of a section, and compares their standard output with the section's text block.
func (g *guide) wantShownOutput(t *testing.T, heading string) {
	t.Helper()
	g.run(t, "exec >stdout\n"+g.block(t, heading, "sh")).Succeed(t)
	got := g.client.shell(t, g.user, "sed '/^:: loading settings ::/d' stdout") // Ivy logs this line to stdout
	if want := g.block(t, heading, "text"); got != want {
		t.Errorf("%s: got the output %q, want %q", heading, got, want)
	}
}

// wantShownValue evaluates the Python of a section in a user's notebook, and compares it with the section's text block.
func (g *guide) wantShownValue(t *testing.T, user, heading string, setUp ...string) {
	t.Helper()
	client, login := g.spark(), "/home/"+user+"/.config/hearth/login/"
	client.Wrapper = append(g.client.as(user), "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH="+login+"ca.pem")
	notebook := client.StartConnectClient(t, "sc://hearth.example.org:15002/;token="+e2e.ReadToken(t, g.client.path(login+"token")).Reveal())
	for _, code := range setUp {
		notebook.Eval(t, code)
	}
	notebook.Want(t, g.block(t, heading, "python"), strings.TrimSpace(g.block(t, heading, "text")))
}

// serve starts a script on the client host, and waits until it listens on a port.
func (r *rig) serve(t *testing.T, port int, script string) *e2e.LoggedProcess {
	t.Helper()
	watch := fmt.Sprintf("(until ss -Hltn sport = %d | grep -q .; do sleep 0.5; done; echo the port is open) &\n", port)
	p := e2e.StartLogged(t, script, nil, append(r.client.as("root"), "bash", "-euc", watch+script)...)
	p.AwaitLog(t, "the port is open")
	return p
}

func TestSparkTools_FilesOnS3(t *testing.T) {
	const job = "Write and read Parquet"
	g := newInstalledGuide(t, "docs/users/storage.md", "4.1.4")
	g.mirrorMaven(t)
	g.startS3(t, "lake")
	g.answer(t, g.block(t, "Store your credentials", "sh"), s3KeyID, s3Key)
	g.client.write(t, "/home/ann/s3.conf", g.block(t, "Configure Spark for S3", "properties"))
	g.client.write(t, "/home/ann/numbers_to_s3.py", g.block(t, job, "python"))
	g.wantShownOutput(t, job)
}

func TestSparkTools_DeltaLake(t *testing.T) {
	const job, notebook = "Write, merge and time travel", "Query a Delta table from a notebook"
	g := newInstalledGuide(t, "examples/delta-lake/README.md", "4.1.4")
	g.mirrorMaven(t)
	g.operate(t, "settings", "set", "spark.databricks.delta.snapshotPartitions=1") // instead of 50 tasks for each read of the log
	g.client.write(t, "/home/ann/delta.conf", g.block(t, "Configure Spark for Delta", "properties"))
	g.client.write(t, "/home/ann/orders.py", g.block(t, job, "python"))
	g.wantShownOutput(t, job)
	g.run(t, g.block(t, notebook, "sh")).Succeed(t)
	// The jar has the same Python package as PyPI.
	g.wantShownValue(t, ann, notebook, `import glob, sys; sys.path += glob.glob("`+g.shared+`/maven/io/delta/delta-spark_4.1*/*/*.jar")`)
}

const kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://kafka.example.org:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
controller.quorum.voters=1@localhost:9093
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
`

// startKafka starts a broker. Maven has no copy of Kafka's scripts, so the user gets functions that run their classes.
func (g *guide) startKafka(t *testing.T, properties string) {
	t.Helper()
	e2e.RunTool(t, "", "cp", "-r", e2e.RunInstaller(t, "tools/install-kafka.sh"), g.shared+"/kafka")
	java := "java -cp '" + g.shared + "/kafka/*'"
	g.client.write(t, "/etc/kafka.properties", properties)
	g.serve(t, 9092, fmt.Sprintf(`%s kafka.tools.StorageTool format --cluster-id test --config /etc/kafka.properties
		%[1]s kafka.Kafka /etc/kafka.properties`, java))
	g.profile += fmt.Sprintf(`kafka-console-producer.sh() { %s org.apache.kafka.tools.ConsoleProducer "$@"; }
kafka-console-consumer.sh() { %[1]s org.apache.kafka.tools.consumer.ConsoleConsumer "$@"; }
`, java)
}

func TestSparkTools_Kafka(t *testing.T) {
	g := newInstalledGuide(t, "examples/kafka/README.md", "4.1.4")
	g.mirrorMaven(t)
	g.startKafka(t, kafkaProperties)
	g.run(t, g.block(t, "Send some test messages", "sh")).Succeed(t)
	g.client.write(t, "/home/ann/count_clicks.py", g.block(t, "Count the messages", "python"))
	g.run(t, g.block(t, "Count the messages", "sh")).Succeed(t)
	g.wantShownOutput(t, "Read the results")
	g.run(t, g.block(t, "Stop counting", "sh")).Succeed(t)
}

const coreSite = `<configuration>
<property><name>fs.defaultFS</name><value>hdfs://hadoop.example.org:8020</value></property>
</configuration>`

// webHDFS sends a request to the NameNode as its superuser.
func (r *rig) webHDFS(t *testing.T, method, request string) string {
	t.Helper()
	return r.client.shell(t, "root",
		"curl -sS --fail-with-body --noproxy '*' -X "+method+" 'http://localhost:9870/webhdfs/v1"+request+"&user.name=root'")
}

// startHadoop starts a NameNode, a DataNode and a metastore. Spark includes the metastore, and YARN's jars include HDFS.
func (r *rig) startHadoop(t *testing.T) {
	t.Helper()
	jars := e2e.RepoPath(".cache/peers/yarn")
	e2e.RunInstaller(t, "tools/install-yarn.sh", jars)
	e2e.RunTool(t, "", "cp", "-r", jars, r.shared+"/hadoop")
	r.client.write(t, "/home/root/core-site.xml", coreSite)
	java := "java -Dlog4j2.level=INFO -cp '.:/opt/spark/jars/*:" + r.shared + "/hadoop/*' "
	hdfs := java + "org.apache.hadoop.hdfs.server."
	r.serve(t, 8020, hdfs+"namenode.NameNode -format\n"+hdfs+"namenode.NameNode")
	r.serve(t, 9866, hdfs+"datanode.DataNode").AwaitLog(t, "Successfully sent block report")
	r.webHDFS(t, "PUT", "/warehouse?op=MKDIRS&permission=1777")
	r.serve(t, 9083, java+"-Ddatanucleus.schema.autoCreateAll=true -Dhive.metastore.schema.verification=false "+
		"-Dhive.metastore.warehouse.dir=/warehouse -Dhive.async.log.enabled=false org.apache.hadoop.hive.metastore.HiveMetaStore")
}

// Ann's job saves a table, and another user's notebook reads it.
func TestSparkTools_HiveAndHDFS(t *testing.T) {
	const configure, job = "Configure the workers", "Save a table from a job"
	g := newInstalledGuide(t, "examples/hive/README.md", "4.3.0") // which has the Hadoop release of tools/install-yarn.sh
	g.startHadoop(t)
	for _, h := range g.hosts {
		h.shell(t, "root", "mkdir -p /etc/hadoop/conf")
		h.write(t, "/etc/hadoop/conf/core-site.xml", coreSite)
		h.write(t, "/etc/hadoop/conf/hive-site.xml", g.block(t, configure, "xml"))
		e2e.NewGuide(g.page).Run(t, h.as("root"), "", g.block(t, configure, "sh"))
	}
	g.awaitHealthy(t)
	g.asOperator(t, g.block(t, "Make Hive the default catalog", "sh"))
	g.client.write(t, "/home/ann/save_orders.py", g.block(t, job, "python"))
	g.wantShownOutput(t, job)
	wantMatches(t, g.webHDFS(t, "GET", "/warehouse/shop.db/orders?op=LISTSTATUS"), `"owner":"ann","pathSuffix":"part-`)
	g.wantShownValue(t, rigOperator, "Read the table from a notebook")
}
