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
		guide := e2e.DocBlocks(t, e2e.RepoPath("docs/users/integrations/delta-lake.md"), "## Configure Spark for Delta", "properties")[0]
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
	r.inProject(t, "cp -r . ../replaced; cd ../replaced; ~/venv/bin/hearth job download --force --out . project_files.py\n"+
		projectFiles+"compare - "+paths).Succeed(t)
	r.inProject(t, submit+"--supervise --retries 0 /etc/project_files.py supervised").Succeed(t)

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

func TestSparkConnect_ProjectFilesGoOneWayOnDev(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRigHosts(t, rigOptions{installs: []e2e.SparkInstall{s}})
		r.fillProject(t, s)
		r.inProject(t, "exec ~/venv/bin/hearth dev").AwaitLog(t, "The cluster is ready")
		r.checkProjectFiles(t, "shared")
	})
}
