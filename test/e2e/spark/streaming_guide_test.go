//go:build e2e && spark

package spark

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

const streamingGuide = "docs/users/streaming.md"

// lockingPrologue gives a driver a child that holds a lock, so the kernel detects a second driver. After SIGTERM,
// the child stays for as long as the file "linger" exists.
const lockingPrologue = `import subprocess, sys
subprocess.Popen(["sh", "-c", """cd "$0"; exec 9>>lock >>drivers 2>/dev/null
flock -n 9 || echo overlap
flock 9; echo version %d
trap 'touch stopping; while [ -e linger ]; do sleep 0.2; done; exit' TERM
while :; do sleep 1; done""", sys.argv[1]])
`

// failingNightly fails until its secret is changed, and puts the secret into its error.
const failingNightly = `import os
password = os.environ["DB_PASSWORD"]
if password != "correct":
    raise PermissionError("the database refused " + password)
`

// webhookReceiver prints the body of each request on one line.
const webhookReceiver = `import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print("received", *self.rfile.read(int(self.headers["Content-Length"])).decode().splitlines(), flush=True)
        self.send_response(200)
        self.end_headers()
server = http.server.HTTPServer(("", 9000), Handler)
print("listening", flush=True)
server.serve_forever()
`

// Follows docs/users/streaming.md on an installed cluster with large workers and no Spark settings, and kills the
// leader in the middle of the deployment. Meanwhile a nightly job fails, and recovers under the next leader.
func TestSparkDeployment_StreamingGuideAndNightlyJob(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newGuideRig(t, s)
		r.prelude = strings.NewReplacer("CORES=4", fmt.Sprint("CORES=", e2e.ProductionCores), "8g", e2e.ProductionMemory).Replace(guideShell)
		r.install(t, installStep, "root", r.hosts...)
		r.logIn(t)
		r.step(t, "5. Add a user")
		r.client.shell(t, "root", "install -m 600 -o ann ~admin/ann.login ~ann")
		r.client.shell(t, ann, "hearth login ann.login")
		r.operate(t, "settings", "set", "kill_grace=5m") // the test decides when a driver exits

		receiver := e2e.StartLogged(t, "webhook receiver", nil, append(r.client.as(rigOperator), "python3", "-c", webhookReceiver)...)
		receiver.AwaitLog(t, "listening")
		r.client.shell(t, rigOperator, "echo http://"+r.client.Addr+":9000/hook | hearth webhook set oncall")
		due := r.scheduleNightly(t)

		c := newClicks(t, r.rig)
		first, client := c.deploy(t, "Start it", 1)
		client.Succeed(t)
		c.addClicks(t)
		c.awaitCounts(t)
		r.await(t, "the first batch is committed", func() string { // from now on, only the state has its clicks
			return r.client.shell(t, "root", "cd "+c.dir+"; test -e checkpoint/commits/0 && rm in/1.json || echo it is not")
		})
		r.wantFailureNotice(t, receiver, due)

		c.replaceAndKillLeader(t, first)
		r.client.shell(t, ann, "echo correct | hearth secret set db; hearth schedule run nightly --for "+due.Format(time.DateOnly))
		c.awaitCounts(t)
		r.awaitNotice(t, receiver, model.EventRecovered)

		wantMatches(t, c.follow(t, "Roll back", "DRIVER", first), first+` .*KILLED`)
		c.addClicks(t)
		c.awaitDrivers(t, 1, 2, 1)
		c.addClicks(t)
		c.awaitCounts(t)
		r.await(t, "the driver prints the batch", func() string {
			return r.client.shell(t, ann, "hearth logs --grep 'saved batch' clicks >/dev/null || echo it has not")
		})
		wantMatches(t, c.follow(t, "Read the logs"), `/1/stdout: saved batch [1-9]`)
		c.awaitActiveRuns(t, 1)
		c.stop(t)
		c.awaitActiveRuns(t, 0)
		c.awaitDrivers(t, 1, 2, 1)
		if log := receiver.Log(t); strings.Contains(log, dbNeedle) || strings.Contains(log, "clicks") {
			t.Errorf("want no secret, and no notice of a deployment or a kill, got:\n%s", log)
		}
	})
}

// scheduleNightly gives Ann a daily job that is due at the next full minute, and returns that time.
func (r guideRig) scheduleNightly(t *testing.T) time.Time {
	t.Helper()
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	r.client.write(t, "/home/ann/etl.py", failingNightly)
	r.client.shell(t, ann, "echo "+dbPassword+" | hearth secret set db")
	due := time.Now().Add(70 * time.Second).Truncate(time.Minute).In(zone)
	r.client.shell(t, ann, fmt.Sprintf("hearth spark submit --name nightly --schedule '%d %d * * *' --time-zone %s "+
		"--notify oncall --secret DB_PASSWORD=db etl.py", due.Minute(), due.Hour(), zone))
	return due
}

// notice is the part of a notification that the test reads.
type notice struct {
	Text   string
	Event  model.EventKind
	Reason string
	URL    string
}

func (r guideRig) awaitNotice(t *testing.T, receiver *e2e.LoggedProcess, kind model.EventKind) (n notice) {
	t.Helper()
	body := receiver.AwaitLog(t, fmt.Sprintf(`received (.*%q.*)\n`, kind))[1]
	t.Log(body)
	if err := json.Unmarshal([]byte(body), &n); err != nil {
		t.Fatal(err)
	}
	wantMatches(t, n.Text, "nightly", regexp.QuoteMeta(n.URL))
	return n
}

// wantFailureNotice checks the notification of the run at due, and opens its link as Ann.
func (r guideRig) wantFailureNotice(t *testing.T, receiver *e2e.LoggedProcess, due time.Time) {
	t.Helper()
	n := r.awaitNotice(t, receiver, model.EventFailed)
	wantMatches(t, n.Text, "exit")
	wantMatches(t, r.fetchAsAnn(t, n.URL), "nightly", "FAILED")
	wantMatches(t, r.client.shell(t, ann, "hearth job show nightly -o json"), regexp.QuoteMeta(due.Format(time.RFC3339)))
}

// clicks is the guide's stream, and the source of its input.
type clicks struct {
	*rig
	page  *e2e.Guide
	dir   string
	files int
	want  map[string]int // clicks by page
}

func newClicks(t *testing.T, r *rig) *clicks {
	t.Helper()
	c := &clicks{rig: r, page: e2e.NewGuide(e2e.RepoPath(streamingGuide)), dir: r.shared + "/clicks", want: map[string]int{}}
	r.client.shell(t, "root", "mkdir -m 777 "+c.dir+" "+c.dir+"/in")
	return c
}

// follow runs the commands of a section as Ann, with pairs of old and new text replaced.
func (c *clicks) follow(t *testing.T, heading string, replace ...string) string {
	t.Helper()
	return c.page.Run(t, c.client.as(ann), "", strings.NewReplacer(replace...).Replace(c.page.Blocks(t, heading)[0]))
}

// deploy submits a version of the example, and returns its ID. The client waits until the driver is placed.
func (c *clicks) deploy(t *testing.T, heading string, version int) (id string, client *e2e.LoggedProcess) {
	t.Helper()
	c.client.write(t, "/home/ann/clicks.py", fmt.Sprintf(lockingPrologue, version)+e2e.ReadText(t, e2e.RepoPath("examples/spark/clicks.py")))
	script := strings.ReplaceAll(c.page.Blocks(t, heading)[0], "/shared/clicks", c.dir)
	client = e2e.StartLogged(t, script, nil, append(c.client.as(ann), "bash", "-euc", script)...)
	return client.AwaitLog(t, `(?m)^(`+driverID+`)\n`)[1], client
}

// replaceAndKillLeader deploys version 2, and kills the leader while version 1 is stopping and the client waits.
func (c *clicks) replaceAndKillLeader(t *testing.T, old string) {
	t.Helper()
	c.client.shell(t, "root", "touch "+c.dir+"/linger")
	c.addClicks(t) // the old version may be stopped in the middle of this batch
	next, client := c.deploy(t, "Deploy a new version", 2)
	c.addClicks(t)
	c.await(t, "the old driver is stopping", func() string {
		return c.client.shell(t, "root", "test -e "+c.dir+"/stopping || echo it has had no SIGTERM")
	})
	leader := c.installedLeader(t, nil)
	leader.shell(t, "root", "kill -KILL $(pgrep --ns $$ --nslist net -f '[h]earth master')")
	c.installedLeader(t, leader)
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	e2e.Steady(t, 10*time.Second, "the new version waits", func() string {
		<-tick.C
		if procs := e2e.ScanProcs(map[string]bool{"HEARTH_DRIVER_ID=" + next: true}); len(procs) > 0 {
			return e2e.ListProcs(procs)
		}
		return ""
	})
	wantMatches(t, c.hearth(t, ann, "why", "clicks").Stdout, old)
	c.client.shell(t, "root", "rm "+c.dir+"/linger")
	t.Log(client.Succeed(t))
	c.awaitDrivers(t, 1, 2)
}

// awaitActiveRuns waits until the series of the guide's alert rule has a value.
func (c *clicks) awaitActiveRuns(t *testing.T, want int) {
	t.Helper()
	metric := regexp.MustCompile(`hearth_\w+`).FindString(e2e.DocBlocks(t, e2e.RepoPath(streamingGuide), "## Get alerts", "promql")[0])
	series := fmt.Sprintf(`%s{name="clicks",queue="default",user="ann"} %d`, metric, want)
	c.await(t, "a master exports "+series, func() string {
		if !strings.Contains(c.fetchAsAnn(t, "https://hearth.example.org:8080/metrics"), series+"\n") {
			return "it does not"
		}
		return ""
	})
}

// fetchAsAnn returns a page of the masters.
func (r *rig) fetchAsAnn(t *testing.T, url string) string {
	t.Helper()
	return r.client.shell(t, ann, `cd .config/hearth/login
		curl -sSL --fail-with-body --noproxy '*' --cacert ca.pem --header "Authorization: Bearer $(cat token)" '`+url+`'`)
}

// stop checks that the guide's command returns only when the driver and its executors have exited.
func (c *clicks) stop(t *testing.T) {
	t.Helper()
	var v api.JobView
	c.hearth(t, ann, "job", "show", "clicks", "-o", "json").WantCode(t, 0).Decode(t, &v)
	markers := map[string]bool{"HEARTH_DRIVER_ID=" + string(v.ID): true, "HEARTH_APP_ID=" + string(v.Apps[0]): true}
	c.follow(t, "Stop it")
	if procs := e2e.ScanProcs(markers); len(procs) > 0 {
		t.Errorf("the stream still has %s", e2e.ListProcs(procs))
	}
}

// installedLeader is like leader for daemons that the installer has started. It does not accept but.
func (r *rig) installedLeader(t *testing.T, but *rigHost) (leader *rigHost) {
	t.Helper()
	r.awaitStatus(t, "a master leads", func(v api.ClusterView) string {
		for _, m := range v.Masters {
			if m.ID == v.Staleness.Leader && r.host(t, m.Name) != but {
				leader = r.host(t, m.Name)
				return ""
			}
		}
		return fmt.Sprintf("%+v", v.Staleness)
	})
	return leader
}

// awaitDrivers waits until exactly these versions have taken the lock, each after the previous one's exit.
func (c *clicks) awaitDrivers(t *testing.T, versions ...int) {
	t.Helper()
	var want string
	for _, v := range versions {
		want += fmt.Sprintln("version", v)
	}
	c.await(t, "the drivers log "+want, func() string {
		got := e2e.ReadText(t, c.dir+"/drivers")
		if !strings.HasPrefix(want, got) {
			t.Fatalf("the drivers have logged %q, want %q", got, want)
		}
		return strings.TrimPrefix(want, got)
	})
}

// addClicks adds an input file. Each has twice the lines of the last, so no lost file hides a repeated one.
func (c *clicks) addClicks(t *testing.T) {
	t.Helper()
	var lines strings.Builder
	for n := range 10 << c.files {
		page := fmt.Sprint("/page", n%7)
		fmt.Fprintf(&lines, "{\"page\": %q}\n", page)
		c.want[page]++
	}
	c.files++
	partial := c.dir + "/partial"
	err := os.WriteFile(partial, []byte(lines.String()), 0o644)
	if err == nil {
		err = os.Rename(partial, fmt.Sprintf("%s/in/%d.json", c.dir, c.files))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitCounts waits until the output has exactly the counts of all input.
func (c *clicks) awaitCounts(t *testing.T) {
	t.Helper()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	e2e.Eventually(t, e2e.SparkWithin, fmt.Sprint("the counts are ", c.want), func() string {
		<-tick.C
		got := map[string]int{}
		parts, _ := filepath.Glob(c.dir + "/counts/part-*") // the pattern is valid
		for _, part := range parts {
			data, _ := os.ReadFile(part) // the next batch may have removed it
			for line := range strings.Lines(string(data)) {
				var row struct {
					Page  string
					Count int
				}
				if err := json.Unmarshal([]byte(line), &row); err != nil {
					t.Fatal(err)
				}
				got[row.Page] += row.Count
			}
		}
		if !maps.Equal(got, c.want) {
			return fmt.Sprint(got)
		}
		return ""
	})
	c.page.Report(t, fmt.Sprint("the exact counts of ", c.files, " files"))
}
