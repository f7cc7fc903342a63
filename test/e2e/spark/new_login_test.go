//go:build e2e && spark

package spark

import (
	"fmt"
	"io"
	"regexp"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
)

// weeklyLogin runs a gated query, and then a cell before and after each line of its input.
const weeklyLogin = `import os, time, hearth_spark
spark = hearth_spark.connect()
spark.range(3).createTempView("kept")
%s
print("the query has ended", flush=True)
input()
try:
    spark.table("kept").count()
except Exception as error:
    print("refused:", error, flush=True)
input()
print("rows:", spark.table("kept").count())`

// Revoking a token has the same effect on a notebook as its expiry, and needs no wait.
func TestSparkConnect_NotebookContinuesAfterANewLogin(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newConnectRig(t, s, quickServers(t))
		gate := r.tempDir(t)
		currentToken := func() string {
			return regexp.MustCompile(`token-[0-9a-f]+`).FindString(r.client.shell(t, ann, "hearth login --show"))
		}
		logInAgain := func(file string) {
			r.operate(t, "operator", "token", "create", "--role", "submitter", "--user", ann, "--reuse-name", "--out", file)
			r.client.shell(t, "root", fmt.Sprintf("install -m 600 -o %s /home/admin/%s /home/%[1]s/token", ann, file))
			r.client.shell(t, ann, "hearth login --token-file token")
		}
		r.client.write(t, "/etc/cells.py", fmt.Sprintf(weeklyLogin, fmt.Sprintf(gatedQuery, gate)))
		notebook := r.inProject(t, r.installClient(t, "connect")+"~/venv/bin/python /etc/cells.py")
		next := func() {
			if _, err := io.WriteString(notebook.Stdin, "\n"); err != nil {
				t.Fatal(err)
			}
		}

		awaitTasks(t, gate, 1)
		old := currentToken()
		logInAgain("second")
		r.operate(t, "operator", "token", "revoke", old)
		<-time.After(7 * time.Second) // the master checks a running call's token every five
		openGate(t, gate)
		notebook.AwaitLog(t, "the query has ended")

		r.operate(t, "operator", "token", "revoke", currentToken())
		for _, h := range r.hosts { // a standby applies the revocation after the leader has acknowledged it
			r.await(t, h.name+" refuses the token", func() string {
				return r.client.shell(t, ann, "! hearth job list --masters "+h.Addr+":7070 >/dev/null 2>&1 || echo it is accepted")
			})
		}
		next()
		notebook.AwaitLog(t, "run `hearth login` again")
		logInAgain("third")
		next()
		wantMatches(t, notebook.Succeed(t), "rows: 3")
	})
}
