//go:build e2e && spark && screenshots

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// This file is `make screenshots`. Before it takes a picture, it checks that the page has what the manual says of it.

// busyProgram stands in for real work. It takes its argument in MiB step by step, and computes in bursts.
const busyProgram = `import itertools, sys, time
held, goal = [], int(sys.argv[1])
for second in itertools.count():
    if len(held) < 40:
        held.append(b"x" * (goal * 2**20 // 40))
    end = time.time() + (0.3 if second % 30 < 18 else 0.05) * float(sys.argv[2])
    while time.time() < end:
        pass
    time.sleep(0.8)`

// sparkPrograms are the real Spark jobs. report.py is that of the tutorial.
var sparkPrograms = map[string]string{
	"report.py": "from pyspark.sql import SparkSession\nfrom tabulate import tabulate\n",
	"sales.py": `from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
spark.range(0, 200_000_000, numPartitions=4).selectExpr("id % 40 AS shop", "id % 97 AS amount").groupBy("shop").sum("amount").show()
`,
	"margins.py": `from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
spark.range(0, 1000, numPartitions=1).selectExpr("sum(100 / (id - 700)) AS margin").show()
`,
}

// keepOnlyToken revokes the tokens of all other users, whose jobs keep running. Otherwise each page would warn that
// several users share one Unix account.
func keepOnlyToken(t *testing.T, c *e2e.Cluster, file, user string) {
	t.Helper()
	c.Access.Token, c.Access.Env = e2e.ReadToken(t, file), append(c.Access.Env, config.EnvTokenFile+"="+file)
	c.RefreshClient(t)
	tokens, err := c.Client.Tokens(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range tokens {
		if token.Name != user {
			c.Run(t, "operator", "token", "revoke", string(token.ID)).WantCode(t, 0)
		}
	}
}

func TestScreenshots(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	spark := e2e.FindSpark(t, os.Getenv("HEARTH_E2E_SPARK"))
	e2e.ShareStartupCaches(t, spark)
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 3, Workers: 3, Cores: 8, Memory: "32g"}, spark)
	for _, m := range c.Masters { // openSiteOf restarts one of them
		m.Flags = []string{
			"--spark-secret-file", filepath.Join(localcluster.TLSDir(c.Dir, "authority"), "spark.secret"),
			e2e.Key("secrets.key_file", filepath.Join(c.Dir, "secrets.key")),
			e2e.Key("spark.reverse_proxy_port", "0"), e2e.Key("spark.connect_port", "0"),
		}
	}
	b, _, _, site := openSiteOf(t, c)
	picture := func(name string, height int64, texts ...string) {
		t.Helper()
		b.Do(t, chromedp.EmulateViewport(1280, height))
		for _, text := range texts {
			shows(t, b, "main", text)
		}
		b.Until(t, "no row is highlighted as new", `document.getAnimations().length === 0`)
		b.Picture(t, filepath.Join(os.Getenv("HEARTH_E2E_IMAGES"), name+".png"))
	}
	maria, ann := c.CreateToken(t, model.RoleOperator, "maria"), c.CreateToken(t, model.RoleSubmitter, "ann")
	bob := c.CreateToken(t, model.RoleSubmitter, "bob")
	run := func(token, args string, more ...string) model.JobID {
		t.Helper()
		return model.JobID(strings.TrimSpace(c.As(t, token, append(strings.Fields(args), more...)...).WantCode(t, 0).Stdout))
	}
	work := func(token, flags string, mib int, load float64) model.JobID {
		t.Helper()
		return run(token, "submit --detach --private-dir "+flags+" -- python3 -c", busyProgram, fmt.Sprint(mib), fmt.Sprint(load))
	}
	run(maria, "queue set etl --weight 2")
	run(maria, "queue set adhoc")

	const submit = "spark submit --detach --executor-cores 2 --executor-memory 2g --total-executor-cores 2"
	sparkJobs := map[string]model.JobID{}
	for _, name := range []string{"report.py", "sales.py", "margins.py"} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(sparkPrograms[name]), 0o600); err != nil {
			t.Fatal(err)
		}
		sparkJobs[name] = c.AwaitEnded(t, run(maria, submit, path), e2e.SparkWithin).ID
	}
	features := work(ann, "--name build-features --queue etl --executors 2 --completions 2 --memory 1g", 700, 1)
	work(ann, "--name index-documents --queue etl --cores 2 --executors 2 --completions 2 --memory 2g", 500, 0.2)
	work(bob, "--name score-customers --queue adhoc --cores 2 --memory 2g", 900, 0.4)
	work(maria, "--name dashboard --service --executors 2 --memory 512m", 200, 0.1)
	work(bob, "--name train-model --queue adhoc --cores 64", 1, 1)
	c.AwaitEnded(t, run(ann, "submit --detach --private-dir --name export --queue etl -- sh -c",
		"sleep 2; echo orders.csv not found >&2; exit 1"), time.Minute)

	late := filepath.Join(t.TempDir(), "late")
	run(maria, "submit --private-dir --name nightly-report --time-zone Europe/Berlin --max-runtime 1h --retries 0 --schedule", "0 2 * * *",
		"--", "sh", "-c", "sleep 3; if [ -e "+late+" ]; then echo the orders have not arrived >&2; exit 1; fi; sleep 4")
	for _, change := range []string{"touch", "rm", "touch"} { // a success, a failure, and the rerun
		c.AwaitEnded(t, run(maria, "schedule run nightly-report"), time.Minute)
		e2e.RunTool(t, "", change, late)
	}

	keepOnlyToken(t, c, maria, "maria")
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, e2e.ReadToken(t, maria), ".tiles")
	shows(t, b, `[data-live="banner"]`, "The cluster is healthy")
	b.Open(t, site+"/jobs/"+string(sparkJobs["report.py"]), "[data-tail]")
	picture("ui-failed-job", 492, "FAILED", "add it with --requirements", "Traceback")
	b.Open(t, fmt.Sprintf("%s/logs/%s/1/stderr", site, sparkJobs["margins.py"]), "#first-error")
	typeSearch(t, b, "Lost task")
	b.Until(t, "the search has a match", "!!"+chosenRow)
	picture("ui-logs", 720, "DIVIDE_BY_ZERO")
	b.Open(t, site+"/schedules", "td.name a")
	b.Follow(t, "td.name a", ".bars")
	picture("ui-schedule", 830, "Europe/Berlin", "FAILED", "FINISHED")

	b.Open(t, site+"/jobs/"+string(features), ".tiles")
	for _, seconds := range []int{45, 90} { // each wait is shorter than the browser's timeout
		b.Until(t, "the chart is long enough", fmt.Sprintf(
			`(s => s?.at(-1) - s?.[0] >= %d)(JSON.parse(document.querySelector('[data-live="jobchart"]').dataset.json).seconds)`, seconds))
	}
	picture("ui-usage", 604, "Used and allocated")
	b.Open(t, site+"/", ".tiles")
	picture("ui", 800, "build-features", "orders.csv not found")
	b.Open(t, site+"/jobs?state=all", "table.rows")
	picture("ui-jobs", 660, "RUNNING", "WAITING", "FAILED", "FINISHED", "History\u00a0UI")
	b.Open(t, site+"/workers?sort=host", "table.rows")
	picture("ui-workers", 530, "of 8 allocated")

	run(maria, "submit --detach --private-dir --name simulation --queue adhoc --service --executors 16 --memory 64m -- sleep 600")
	b.Open(t, site+"/queues", "table.rows")
	awaitUpdates(t, b, 10)
	picture("ui-queues", 1130, "adhoc", "Entitlement")
}
