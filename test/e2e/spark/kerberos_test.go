//go:build e2e && spark

package spark

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	asETL    = "--principal etl@EXAMPLE.ORG --keytab etl.keytab "
	asReport = "--principal report@EXAMPLE.ORG --keytab report.keytab "
)

// kerberosStream writes to HDFS from its executors, and reports its age for each batch that has rows.
const kerberosStream = `import time
from pyspark.sql import SparkSession
spark = SparkSession.builder.config("spark.sql.catalogImplementation", "in-memory").getOrCreate()
start = time.time()
rows = spark.readStream.format("rate").option("numPartitions", 1).load()
query = rows.writeStream.trigger(processingTime="10 seconds").option("checkpointLocation", "/data/checkpoint").start("/data/stream")
seen = None
while not query.awaitTermination(2):
    p = query.lastProgress
    if p and p["numInputRows"] and p["batchId"] != seen:
        print("first" if seen is None else "next", "batch", p["batchId"], "at", int(time.time() - start), flush=True)
        seen = p["batchId"]
`

// kerberosFiles makes a private dataset and a public jar, and reads the former as an RDD.
const kerberosFiles = `import glob, os
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
spark.range(7).coalesce(1).selectExpr("string(id)").write.mode("overwrite").text("/data/private")
hadoop = spark._jvm.org.apache.hadoop.fs
fs = hadoop.FileSystem.get(spark._jsc.hadoopConfiguration())
fs.setPermission(hadoop.Path("/data/private"), hadoop.permission.FsPermission("700"))
jar = glob.glob(os.environ["SPARK_HOME"] + "/jars/spark-tags*")[0]
fs.copyFromLocalFile(hadoop.Path("file://" + jar), hadoop.Path("/data/lib.jar"))
print(spark.sparkContext.textFile("/data/private").count(), "lines of", fs.listStatus(hadoop.Path("/data/private"))[1].getOwner())
`

// readsOthers tries Ann's private dataset.
const readsOthers = `try:
    spark.read.text("/data/private").count()
except Exception as error:
    print("refused:", str(error)[str(error).index("Permission denied"):][:40])
`

// submitsWithKeytab uses the keytab that the guide has stored.
const submitsWithKeytab = `job = hearth_spark.submit(
    "orders.py", conf={"spark.kerberos.principal": "etl@EXAMPLE.ORG"}, secrets={"spark.kerberos.keytab": "etl-keytab"})
job.wait()
print(*job.logs(), sep="\n")
`

// kerberosOutage writes to a second file system after its first tokens have expired. That file system refuses the first
// renewal. Meanwhile a pipe in place of its metrics configuration holds the executor up, after it has fetched the first
// tokens and before it registers. An empty dataset needs no DataNode.
const kerberosOutage = `import os, sys, threading, time
from pyspark.sql import SparkSession
pipe, url, life = sys.argv[1], sys.argv[2], int(sys.argv[3])
os.mkfifo(pipe)
def release_reader():
    open(pipe, "w").close()
threading.Thread(target=release_reader).start()
spark = SparkSession.builder.config("spark.metrics.conf", pipe).config("spark.sql.catalogImplementation", "in-memory").getOrCreate()
hadoop = spark._jvm.org.apache.hadoop
fs = hadoop.fs.Path(url).getFileSystem(spark._jsc.hadoopConfiguration())
user, service = hadoop.security.UserGroupInformation.getCurrentUser(), hadoop.io.Text(fs.getCanonicalServiceName())
# The driver needs this token to end the safe mode. On a busy host, it is much older than the session.
issued = user.getCredentials().getToken(service).decodeIdentifier().getIssueDate() / 1000
action = hadoop.hdfs.protocol.HdfsConstants.SafeModeAction
outage = issued + life - 10 - time.time()
assert outage > 0, "the session has started too late for an outage"
fs.setSafeMode(action.SAFEMODE_ENTER)
time.sleep(outage)
fs.setSafeMode(action.SAFEMODE_LEAVE)
time.sleep(12)
release_reader()
spark.range(0, 0, 1, 1).selectExpr("string(id)").write.text(url + "/empty")
print(*[file.getPath().getName()[:10] for file in fs.listStatus(hadoop.fs.Path(url + "/empty"))])
`

// kerberosLateStart starts while a second file system is in safe mode, and ends that. Its executor then writes there.
const kerberosLateStart = `import sys, time
from pyspark import SparkContext
from pyspark.sql import SparkSession
SparkContext._ensure_initialized()
url, hadoop = sys.argv[1], SparkContext._jvm.org.apache.hadoop
fs = hadoop.fs.Path(url).getFileSystem(hadoop.conf.Configuration())
action = hadoop.hdfs.protocol.HdfsConstants.SafeModeAction
fs.setSafeMode(action.SAFEMODE_ENTER)
spark = SparkSession.builder.config("spark.sql.catalogImplementation", "in-memory").getOrCreate()
fs.setSafeMode(action.SAFEMODE_LEAVE)
user, service = hadoop.security.UserGroupInformation.getCurrentUser(), hadoop.io.Text(fs.getCanonicalServiceName())
while not user.getCredentials().getToken(service):
    time.sleep(0.5)
spark.range(0, 0, 1, 1).selectExpr("string(id)").write.text(url + "/late")
print(*[file.getPath().getName()[:10] for file in fs.listStatus(hadoop.fs.Path(url + "/late"))])
`

func TestSparkTools_Kerberos(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		ann, bob := newKerberosGuide(t, s)
		recipes := ann.rig.page("examples/kerberos/README.md")
		t.Run("guide", func(t *testing.T) {
			const job = "Submit a job with a keytab"
			ann.client.write(t, "/home/ann/orders.py", ann.block(t, job, "python"))
			ann.wantShownOutput(t, job)
			wantMatches(t, ann.run(t, recipes.block(t, "Store a keytab for a schedule", "sh")+"hearth schedule run --follow count").Succeed(t), `(?m)^100$`)
		})
		const setUp = "export PATH=$PATH:/opt/spark/bin HADOOP_CONF_DIR=/etc/hadoop/conf\n"
		t.Run("client", func(t *testing.T) {
			ann.client.write(t, "/home/ann/files.py", kerberosFiles)
			wantMatches(t, ann.run(t, setUp+recipes.block(t, "Use client mode", "sh")).Succeed(t), "100 rows of etl")
			wantMatches(t, ann.run(t, setUp+"kinit -kt etl.keytab etl; trap kdestroy EXIT; spark-submit --properties-file spark.conf files.py").Succeed(t),
				"7 lines of etl")
		})
		t.Run("proxy", func(t *testing.T) {
			ann.client.write(t, "/home/ann/proxy.py", strings.ReplaceAll(kerberosFiles, "/data/", "/data/proxy/"))
			wantMatches(t, ann.run(t, setUp+"hearth spark properties --out proxy.conf; kinit -kt etl.keytab etl; trap kdestroy EXIT; "+
				"spark-submit --properties-file proxy.conf --proxy-user report proxy.py").Succeed(t), "7 lines of report")
		})
		t.Run("users", func(t *testing.T) {
			wantMatches(t, bob.run(t, "hearth spark submit "+asReport+"--class org.apache.hadoop.security.UserGroupInformation hdfs:///data/lib.jar").Succeed(t),
				`User: report@EXAMPLE.ORG`)
			// Spark waits for the executors before its start ends, and they fetch the jar before their plugins start.
			bob.client.write(t, "/home/bob/files.py", strings.ReplaceAll(kerberosFiles, "/data/", "/data/bob/")+readsOthers)
			wantMatches(t, bob.run(t, "hearth spark submit "+asReport+"--jars hdfs:///data/lib.jar -c spark.dynamicAllocation.enabled=false "+
				"-c spark.scheduler.minRegisteredResourcesRatio=1 files.py").Succeed(t), "7 lines of report", "refused: Permission denied: user=report")
		})
		t.Run("failures", func(t *testing.T) { checkKerberosFailures(t, bob) })
		url := ann.startSecondNameNode(t)
		t.Run("late", func(t *testing.T) {
			ann.client.write(t, "/home/ann/late.py", kerberosLateStart)
			submit := fmt.Sprintf("hearth spark submit %s-c spark.kerberos.access.hadoopFileSystems=%s late.py %[2]s", asETL, url)
			wantMatches(t, ann.run(t, submit).Succeed(t), "Cannot issue delegation token", "_SUCCESS part-00000")
		})
		t.Run("outage", func(t *testing.T) {
			ann.client.write(t, "/home/ann/outage.py", kerberosOutage)
			submit := fmt.Sprintf("hearth spark submit %s-c spark.kerberos.access.hadoopFileSystems=%s -c spark.security.credentials.retryWait=5s "+
				"-c spark.task.maxFailures=1 --total-executor-cores 1 --executor-cores 1 outage.py %s/pipe %[2]s %[4]d", asETL, url, ann.shared, tokenLifeSeconds)
			wantMatches(t, ann.run(t, submit).Succeed(t), "Cannot issue delegation token", "_SUCCESS part-00000")
		})
		t.Run("stream", func(t *testing.T) { checkKerberosStream(t, ann, bob) })
		if !strings.HasPrefix(s.Version, "3.") {
			t.Run("notebook", func(t *testing.T) {
				ann.client.write(t, "/home/ann/notebook.py", ann.block(t, "Connect from a notebook", "python")+submitsWithKeytab)
				wantMatches(t, ann.run(t, ann.installClient(t, "connect")+"~/venv/bin/python notebook.py").Succeed(t), `(?m)^100$`, "100 rows of etl")
			})
		}
	})
}

func checkKerberosFailures(t *testing.T, bob *guide) {
	t.Helper()
	bob.client.write(t, "/home/bob/read.py", "from pyspark.sql import SparkSession\nSparkSession.builder.getOrCreate().read.text('/data/private')")
	bob.serve(t, 89, "KRB5_KDC_PROFILE=/home/root/kdc.conf exec faketime -f +1h /usr/sbin/krb5kdc -n -p 89 -P /home/root/pid")
	withKDC := func(port int) string {
		name := fmt.Sprintf("%s/krb5-%d.conf", bob.shared, port)
		bob.client.write(t, name, strings.Replace(fmt.Sprintf(krb5Conf, port), "udp_preference_limit = 1\n", "", 1))
		return asReport + "--driver-java-options -Djava.security.krb5.conf=" + name + " "
	}
	for flags, cause := range map[string]string{
		"": "a service needs Kerberos credentials; submit with --principal and --keytab",
		"--principal etl@EXAMPLE.ORG --keytab report.keytab ":   "the keytab has no key for the Kerberos principal",
		"--principal report@EXAMPLE.ORG --keytab stale.keytab ": "the KDC refused the keytab, which is probably outdated",
		withKDC(90): "the driver cannot reach a Kerberos KDC",
		withKDC(89): "the clocks of the worker and the KDC differ",
	} {
		p := bob.run(t, "hearth spark submit "+flags+"read.py")
		if code, out := p.Wait(t), p.Log(t); code == 0 || !strings.Contains(out, cause) {
			t.Errorf("with %q: got the exit code %d, want %q:\n%s", flags, code, cause, e2e.Clip(e2e.StackFrames.ReplaceAllString(out, "")))
		}
	}
}

// checkKerberosStream runs a stream for two lifetimes of a token, and so through four renewals.
func checkKerberosStream(t *testing.T, ann, bob *guide) {
	t.Helper()
	ann.client.write(t, "/home/ann/stream.py", kerberosStream)
	ann.run(t, "hearth spark submit --name stream --supervise "+asETL+"stream.py").Succeed(t)
	logs := ann.run(t, "exec hearth logs --follow stream")
	logs.AwaitLog(t, "first batch")
	checkKeytabIsPrivate(t, ann, bob)

	kill := func(h *rigHost, arg string) (killed bool) {
		for _, pid := range h.PIDs(t) {
			if slices.Contains(proc.Cmdline(pid), arg) {
				killed = syscall.Kill(pid, syscall.SIGKILL) == nil || killed
			}
		}
		return killed
	}
	killAnywhere := func(arg string) {
		if !slices.ContainsFunc(ann.hosts, func(h *rigHost) bool { return kill(h, arg) }) {
			t.Fatalf("no process has the argument %s", arg)
		}
	}
	awaitAge := func(age int) {
		for {
			var got int
			_, _ = fmt.Sscan(logs.AwaitLogAfter(t, len(logs.Log(t)), `batch \d+ at (\d+)\n`)[1], &got)
			if got >= age {
				return
			}
		}
	}
	if !kill(ann.installedLeader(t, nil), "master") {
		t.Fatal("the leader has no process")
	}
	awaitAge(tokenLifeSeconds)
	killAnywhere("--executor-id") // its successor needs tokens that the driver did not have at its start
	awaitAge(2*tokenLifeSeconds + 10)
	killAnywhere(jvm.Driver)
	logs.AwaitLogAfter(t, len(logs.Log(t)), `first batch ([2-9]|\d\d+) `) // it continues from its checkpoint
	search := ann.run(t, "hearth kill --wait stream; hearth logs --grep 'InvalidToken|cannot authenticate' stream")
	if code := search.Wait(t); code != 1 {
		t.Errorf("got the exit code %d, want no line about an invalid token:\n%s", code, e2e.Clip(search.Log(t)))
	}
}

// checkKeytabIsPrivate runs while Ann's stream is her only job.
func checkKeytabIsPrivate(t *testing.T, ann, bob *guide) {
	t.Helper()
	keytab, err := os.ReadFile(ann.client.path("/home/ann/etl.keytab"))
	if err != nil {
		t.Fatal(err)
	}
	key, copies := keytab[len(keytab)-20:len(keytab)-4], 0 // an entry ends with its key and the key's version
	uid := regexp.MustCompile(`uid=(\d+)`).FindStringSubmatch(bob.run(t, "hearth submit --private-dir --follow -- id").Succeed(t))[1]
	wantUnreadable := func(h *rigHost, name string) {
		h.shell(t, "root", fmt.Sprintf(": <%s; ! setpriv --reuid %s --regid %[2]s --clear-groups sh -c ': <%[1]s'", name, uid))
	}
	for _, h := range ann.hosts {
		for _, pid := range h.PIDs(t) { // tokens are only in the memory of these processes
			if args := proc.Cmdline(pid); slices.Contains(args, "--executor-id") || slices.Contains(args, jvm.Driver) {
				wantUnreadable(h, fmt.Sprintf("/proc/%d/mem", pid))
			}
		}
		for name := range strings.FieldsSeq(h.shell(t, "root", "find /var/lib/hearth* /var/log/hearth* /tmp -type f -size -100M 2>/dev/null || true")) {
			if data, _ := os.ReadFile(h.path(name)); !bytes.Contains(data, key) { // it may be gone
				continue
			}
			copies++
			wantUnreadable(h, name)
		}
	}
	if copies != 1 {
		t.Errorf("the hosts have %d copies of the key, want only the driver's", copies)
	}
}
