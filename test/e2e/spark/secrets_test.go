//go:build e2e && spark

package spark

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

const (
	dbPassword = "stored-0451-välue"
	// dbNeedle is the part of dbPassword that no encoding escapes.
	dbNeedle = "stored-0451"
	jdbcJar  = "/usr/share/java/postgresql.jar"
)

// postgresBin returns the directory of PostgreSQL's programs, or skips the test.
func postgresBin(t *testing.T) string {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if _, err := os.Stat(jdbcJar); err != nil || len(servers) == 0 {
		t.Skip("needs Debian's postgresql and libpostgresql-jdbc-java")
	}
	return filepath.Dir(servers[0])
}

// startPostgres starts a server on the client host that requires dbPassword, and returns its JDBC URL.
func (r *rig) startPostgres(t *testing.T, bin string) string {
	r.client.shell(t, bob, `echo `+dbPassword+` >pw; `+bin+`/initdb -N -E UTF8 -U shop -A scram-sha-256 --pwfile pw db
		echo 'host all all all scram-sha-256' >db/pg_hba.conf
		echo 'create table orders as select 42' | `+bin+`/postgres --single -F -D db postgres`)
	// The server is killed, so it gets an IPC namespace and leaves nothing in /dev/shm.
	argv := append([]string{"unshare", "--ipc"}, r.client.as(bob)...)
	argv = append(argv, bin+"/postgres", "-F", "-D", "db", "-k", "", "-h", r.client.Addr, "-c", "dynamic_shared_memory_type=mmap")
	e2e.StartLogged(t, "postgres", nil, argv...).AwaitLog(t, "ready to accept connections")
	return "jdbc:postgresql://" + r.client.Addr + "/postgres?user=shop"
}

// newSecretsRig turns secrets on as their guide says.
func newSecretsRig(t *testing.T, s e2e.SparkInstall) *rig {
	r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
	guide, cd := e2e.RepoPath("examples/secure-by-hand/README.md"), "cd "+r.tempDir(t)+"\n"
	keygen, install, _ := strings.Cut(e2e.DocBlocks(t, guide, "## Key for secrets", "sh")[0], "\n")
	r.client.shell(t, "root", cd+keygen)
	for _, h := range r.hosts {
		const file = "/etc/hearth/master.hcl"
		h.shell(t, "root", cd+install)
		h.write(t, file, e2e.ReadText(t, h.path(file))+e2e.DocBlocks(t, guide, "## Key for secrets", "hcl")[0]+"\n")
	}
	return r.withConnect(t, quickServers(t)) // which restarts the masters
}

// exposed returns the files, daemon logs and command lines that contain text, except for files that match allowed.
func (r *rig) exposed(t *testing.T, text, allowed string) (found string) {
	for _, h := range r.hosts {
		found += h.shell(t, "root", fmt.Sprintf("grep -rlsF -D skip %s /var/lib/hearth-* /tmp /home /etc/hearth %s | grep -Ev '%s' || true", text, r.shared, allowed))
		if strings.Contains(h.master.Log(t)+h.worker.Log(t), text) {
			found += "a daemon's log on " + h.name + "\n"
		}
		for pid := range strings.FieldsSeq(h.shell(t, "root", "exec pgrep --ns $$ --nslist net")) {
			if line := commandLine(pid); strings.Contains(line, text) {
				found += line + "\n"
			}
		}
	}
	return found
}

func TestSparkDeployment_Secrets(t *testing.T) {
	postgres := postgresBin(t)
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newSecretsRig(t, s)
		url, out := r.startPostgres(t, postgres), r.tempDir(t)
		script := r.share(t, e2e.SparkTestdata(t, "secrets_job.py"))
		r.client.shell(t, ann, "echo "+dbPassword+" | hearth secret set shop-db")
		start := func(name, command string) *e2e.LoggedProcess {
			return e2e.StartLogged(t, name, nil, append(r.client.as(ann), "bash", "-c", command+"; echo exited $?")...)
		}
		small := fmt.Sprintf(" --total-executor-cores 1 -c spark.driver.extraJavaOptions=%q -c spark.executor.extraJavaOptions=%[1]q ", e2e.QuickJVM)
		// Spark's default pattern does not mask the last two secrets, and the user's masks none.
		flags := ` --secret DB=shop-db --secret file:DB_FILE=shop-db --secret spark.sql.catalog.shop.password=shop-db \
			--secret spark.shop.phrase=shop-db --secret spark.hadoop.shop.motto=shop-db -c spark.redaction.regex=mine \
			-c spark.sql.catalog.shop=org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog -c spark.sql.catalog.shop.url=` + url + ` \
			-c spark.driver.extraClassPath=` + jdbcJar + ` -c spark.executor.extraClassPath=` + jdbcJar + small + ` \
			-c spark.eventLog.enabled=true -c spark.eventLog.compress=false -c spark.eventLog.dir=` + out + " "
		job := start("cluster mode", "hearth spark submit --follow"+flags+script+" "+url+" "+out+"/gate")
		app := job.AwaitLog(t, `rows 42 42 (app-\S+)\n`)
		if found := r.exposed(t, dbNeedle, `\.secrets/files/`); found != "" {
			t.Errorf("while the job runs, the value is in:\n%s", found)
		}
		r.wantSecretFilesPrivate(t)
		r.wantMaskedInUI(t, app[1])
		r.client.write(t, out+"/gate", "")
		job.AwaitLog(t, "exited 1")

		start("client mode", "hearth spark properties --out spark.conf; "+r.spark().Home+"/bin/spark-submit --properties-file spark.conf"+small+
			"-c spark.driver.host="+r.client.Addr+" -c spark.executorEnv.HEARTH_SECRETS=DB=shop-db,file:DB_FILE=shop-db "+script,
		).AwaitLog(t, `(?s)length \[17\] False.*exited 0`) // only the executor has the secret
		if !strings.HasPrefix(s.Version, "3.") {
			r.client.shell(t, ann, "hearth spark connect restart"+flags)
			notebook := r.connectClient(t, ann)
			notebook.Want(t, `from pyspark.sql.functions import udf
spark.table("shop.public.orders").toDF("n").select(udf(lambda n: n + len(os.environ["DB"]), "long", useArrow=False)("n")).first()[0]`, "59")
			r.client.shell(t, ann, "hearth spark connect stop")
		}

		r.operate(t, "operator", "snapshot", "save", out+"/backup.snap")
		r.operate(t, "operator", "snapshot", "restore", "--yes", out+"/backup.snap") // makes the masters write snapshots
		r.await(t, "only the output of the driver that printed it has the value", func() string {
			// The second form is in the log archive.
			return r.exposed(t, dbNeedle, `/driver-[0-9]+-0001/(1/(std(out|err)|\.hearth-(withheld-error|no-exception))|1-[^/]+\.std(out|err)\.gz)$`)
		})
		names := r.exposed(t, "shop-db", "^$") + r.exposed(t, "shop.motto", "^$")
		for _, place := range []string{"raft.db", "/snapshots/", "backup.snap", out + "/.*" + app[1], "a daemon's log"} {
			if !regexp.MustCompile(place).MatchString(names) {
				t.Errorf("the search does not even find the secret's name in %s:\n%s", place, names)
			}
		}
	})
}

func (r *rig) wantSecretFilesPrivate(t *testing.T) {
	files := 0
	for _, h := range r.hosts {
		for path := range strings.FieldsSeq(h.shell(t, "root", "find /var/lib/hearth-work -ignore_readdir_race -type f -path '*.secrets/*'")) {
			files++
			r.client.shell(t, bob, "hearth submit --wait --private-dir --require host="+h.name+" -- test ! -e "+path)
		}
	}
	if files != 3 {
		t.Errorf("got %d secret files, want two of the driver and one of its executor", files)
	}
}

func (r *rig) wantMaskedInUI(t *testing.T, app string) {
	access := r.access(t, ann)
	for path, want := range map[string]string{"/environment": "shop.motto", "/sql": "orders"} {
		resp, err := access.Get(t.Context(), r.hosts[0].public+":8080", "/proxy/"+app+"/api/v1/applications/"+app+path)
		if err != nil {
			t.Fatal(err)
		}
		page, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.Contains(string(page), want) || strings.Contains(string(page), dbNeedle) {
			t.Errorf("%s should have %s and not the value: %s", path, want, e2e.Clip(string(page)))
		}
	}
}
