//go:build e2e && spark

package spark

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

const projectFiles = "~/venv/bin/python /etc/project_files.py "

// fillProject runs the local modes of testdata/project_files.py as Ann, and writes the properties for the others.
func (r *rig) fillProject(t *testing.T, s e2e.SparkInstall) {
	t.Helper()
	properties := "spark.ui.enabled=false\nspark.sql.shuffle.partitions=1\nspark.cores.max=2\n" +
		"spark.pyspark.python=" + e2e.ConnectPython(t) + "\n"
	if strings.HasPrefix(s.Version, "4.1.") {
		e2e.RunTool(t, "", "cp", "-r", e2e.RunInstaller(t, "tools/install-jars.sh"), r.shared+"/maven")
		r.client.write(t, r.shared+"/ivy.xml", `<ivysettings><settings defaultResolver="mirror"/><resolvers>
			<ibiblio name="mirror" m2compatible="true" root="file://`+r.shared+`/maven/"/></resolvers></ivysettings>`)
		guide := e2e.DocBlocks(t, e2e.RepoPath("examples/delta-lake/README.md"), "## Configure Spark for Delta", "properties")[0]
		properties += regexp.MustCompile(` +`).ReplaceAllString(guide, "=") +
			"\nspark.databricks.delta.snapshotPartitions=1\nspark.jars.ivySettings=" + r.shared + "/ivy.xml\n"
	}
	r.client.write(t, "/etc/project.conf", strings.ReplaceAll(properties, "\n\n", "\n"))
	r.client.write(t, "/etc/project_files.py", e2e.ReadText(t, e2e.RepoPath("test/e2e/spark/testdata/project_files.py")))
	r.inProject(t, e2e.WheelScript(t, r.shared, "connect")+linkPySpark(rigSparkHome(s))+
		projectFiles+"fill /etc/project.conf; cp -r . ../expected; cd ../expected\n"+projectFiles+"local /etc/project.conf").Succeed(t)
}

// checkProjectFiles runs a job and a notebook. absolute is what becomes of an absolute path into the project.
func (r *rig) checkProjectFiles(t *testing.T, absolute string) {
	t.Helper()
	const submit = "~/venv/bin/hearth spark submit --follow --project . --properties-file /etc/project.conf "
	const checksums = "find . -type f | sort | xargs sha256sum"
	job := r.inProject(t, checksums+" >../before\n"+submit+"/etc/project_files.py job\n"+checksums+" | cmp - ../before")
	job.AwaitLog(t, "ok left out")
	paths := job.AwaitLog(t, `ok job (.*)\n`)[1]
	job.Succeed(t)
	r.inProject(t, "cp -r . ../replaced; cd ../replaced; ~/venv/bin/hearth job download --force --out . project_files.py "+paths+"\n"+
		projectFiles+"compare - "+paths).Succeed(t)

	notebook := r.inProject(t, projectFiles+"notebook /etc/project.conf")
	for _, step := range []string{"left out", "output", "absolute path is " + absolute, "unchanged", "downloads", "changes"} {
		notebook.AwaitLog(t, "ok "+step) // each wait has its own timeout
	}
	notebook.Succeed(t)
}

// The laptop, the driver and the executors each have their own disk.
func TestSparkDeployment_ProjectFilesGoOneWay(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newConnectRig(t, s, quickServers(t))
		r.separateDriversFromExecutors(t)
		r.fillProject(t, s)
		r.checkProjectFiles(t, "refused")
	})
}

// changingProject has the files that testdata/versions.py changes.
const changingProject = `mkdir -p conf days/d=1 parts sent totals empty kept orders ignored
for f in early.txt rate.txt same.txt scratch.txt app.log conf/renamed.txt days/d=1/a.csv parts/{a,b}.csv {sent,totals}/a.csv; do
	printf 1 >$f
done
seq 2 | tee orders/all.csv >ignored/all.csv
touch kept/.gitkeep; echo ignored >.gitignore; echo 'RATE = 1' | tee unused.py >helpers.py
python3 -c 'import sqlite3; sqlite3.connect("rates.db").executescript("CREATE TABLE rates AS SELECT 1 AS rate")'
`

func TestSparkDeployment_OneVersionOfEachFile(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newConnectRig(t, s, quickServers(t))
		r.separateDriversFromExecutors(t)
		r.client.write(t, "/etc/versions.conf", "spark.ui.enabled=false\nspark.sql.shuffle.partitions=1\nspark.cores.max=2\n"+
			"spark.hadoop.fs.permissions.umask-mode=000\nspark.task.maxFailures=1\nspark.pyspark.python="+e2e.ConnectPython(t)+"\n")
		r.client.write(t, "/etc/versions.py", e2e.ReadText(t, e2e.RepoPath("test/e2e/spark/testdata/versions.py")))
		r.inProject(t, e2e.WheelScript(t, r.shared, "connect")+linkPySpark(rigSparkHome(s))+changingProject).Succeed(t)
		for mode, script := range map[string]string{
			"local": "~/venv/bin/python /etc/versions.py local -",
			"job": "~/venv/bin/hearth spark submit --follow --project . --exclude orders --properties-file /etc/versions.conf " +
				"-c spark.hadoop.fs.file.impl=org.apache.hadoop.fs.LocalFileSystem -c spark.hadoop.fs.file.impl.disable.cache=true /etc/versions.py job -",
			"notebook": "~/venv/bin/python /etc/versions.py notebook /etc/versions.conf " + r.shared,
			"files": "echo '<configuration><property><name>fs.defaultFS</name><value>hdfs://nn</value></property></configuration>' >core-site.xml\n" +
				"HADOOP_CONF_DIR=$PWD ~/venv/bin/hearth spark submit --files rate.txt,same.txt --properties-file /etc/versions.conf /etc/versions.py files -",
		} {
			t.Run(mode, func(t *testing.T) {
				p := r.inProject(t, "cp -r . ../"+mode+"; cd ../"+mode+"\n"+script)
				p.AwaitLog(t, "ok rewritten") // each wait has its own timeout
				if mode == "notebook" {
					p.AwaitLog(t, "ok tables")
				}
				p.Succeed(t)
			})
		}
	})
}

func TestSparkConnect_ProjectFilesGoOneWayOnDev(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRigHosts(t, rigOptions{installs: []e2e.SparkInstall{s}})
		r.fillProject(t, s)
		r.inProject(t, "exec ~/venv/bin/hearth dev").AwaitLog(t, "The cluster is ready")
		r.checkProjectFiles(t, "shared")
	})
}
