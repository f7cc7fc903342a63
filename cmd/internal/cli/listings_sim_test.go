//go:build linux

package cli

import (
	"encoding/csv"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/workerd"
)

// The names of TestSimListings_FitAndHaveAllFormats.
const (
	longUser     = "annabelle-featherstonehaugh"
	longGroup    = "customer-analytics-and-reporting-on-call-rotation-europe"
	longQueue    = "customer-analytics-interactive-high-memory-europe"
	longSecret   = "customer-analytics-warehouse-production-read-only-password-2026"
	longWebhook  = "customer-analytics-and-reporting-alerts-slack-channel-europe"
	longSchedule = "nightly-customer-aggregation-and-export-for-europe"
	longSetting  = "spark.sql.adaptive.coalescePartitions.initialPartitionNum"
	longJob      = "nightly-customer-aggregation-and-export-to-the-warehouse_eu.py"
)

// addLongRows gives every listing rows with long names and texts.
func (x team) addLongRows(gossipKey []byte) {
	x.t.Helper()
	x.c.TuneWorker = func(host string, deps *workerd.Deps) {
		src := x.ca.Source(x.t, tlsconf.RoleWorker, host, x.c.Addr(host))
		deps.ServerTLS, deps.ClientTLS, deps.CABundle = src.Server(), src.Client(), src.Authorities
		deps.GossipKeys = [][]byte{gossipKey}
	}
	x.c.StartWorkerOn("w1", workerd.Config{Name: "ip-10-100-200-123.eu-central-1.compute.internal", Cores: 128, MemoryMiB: 500_000})
	x.c.AwaitWorkers(1, 10*time.Second)
	user := x.invite("add " + longUser + " --group " + longGroup)
	x.want("queue set "+longQueue+" --max-cores 1024 --max-memory 512g --groups "+longGroup, 0)
	x.want("group grant "+longGroup+" kill --queue "+longQueue, 0)
	x.want("settings set "+longSetting+"="+strings.Repeat("9", 80), 0)
	x.s.In = strings.NewReader("https://hooks.customer-analytics.eu-central-1.example.org/x")
	x.want("webhook set "+longWebhook, 0)
	user.s.In = strings.NewReader("hunter2")
	user.want("secret set "+longSecret, 0)
	user.want("spark connect restart --queue "+longQueue+" -c "+longSetting+"=1000", 0)
	user.match("user list", cmdutil.ExitRejected) // an event with a reason

	submit := "submit --chdir / --queue " + longQueue + " --name "
	user.match(submit+longSchedule+" --schedule 0~2~*~*~1-5 --time-zone America/Argentina/Buenos_Aires -- true", 0)
	user.match(submit+longJob+" --wait -- fail 7", 7)
	user.match(submit+longJob+" --deploy-mode cluster --cores 100 -- sleep forever", 0)
	user.match(submit+longJob+" --detach --cores 512 -- true", 0)
	x.match(strings.Replace(submit, longQueue, "default", 1)+longJob+" --wait -- sleep 1", 0)
	time.Sleep(2 * time.Minute) // usage and denials are recorded in batches
}

func TestSimListings_FitAndHaveAllFormats(t *testing.T) {
	gossipKey := make([]byte, 32)
	runTeam(t, 1, func(t *testing.T, x team) {
		x.addLongRows(gossipKey)
		x.s.Env = append(x.s.Env, "HOME="+t.TempDir())
		storeDeadLogin(t, x.s, longQueue)
		t.Chdir(x.ca.Issue(t, tlsconf.RoleMaster, "ip-10-100-200-123.eu-central-1.compute.internal", time.Hour))
		longPath := strings.Repeat("./", 24) + "cert.pem"
		variants := map[string][]string{"job list": {"", "--all"}, "usage": {"", "--by job", "--by queue"}, "operator ca show": {longPath}}
		// What a user has to type must be whole.
		whole := map[string]string{
			"job list": "_eu.py", "queue list": longQueue, "secret list": longSecret, "schedule list": longSchedule, "user list": longUser,
			"group list": longGroup, "webhook list": longWebhook, "spark connect list": longUser, "settings get": longSetting, "operator ca show": longPath,
			"operator audit": "create submitter token", "cluster list": longQueue,
		}
		// Twelve digits after a hyphen are a random ID without letters, such as token-061284879085.
		milliseconds := regexp.MustCompile(`\d\d:\d\d\.\d|(^|[^-\w])\d{12,13}\s|\d\.\d{3}s`)
		for _, cmd := range listings() {
			command := strings.TrimPrefix(cmd.CommandPath(), "hearth ")
			if command == "sql" { // its rows come from Spark, which a simulated cluster lacks
				continue
			}
			if variants[command] == nil {
				variants[command] = []string{""}
			}
			for _, args := range variants[command] {
				line := command + " " + args
				table, wide := x.match(line, 0), x.match(line+" -o wide", 0)
				for row := range strings.SplitSeq(table, "\n") {
					if width := utf8.RuneCountInString(row); width > cmdutil.Width {
						t.Errorf("hearth %s: a line has %d columns: %s", line, width, row)
					}
				}
				if !strings.Contains(table, whole[command]) {
					t.Errorf("hearth %s has cut %s:\n%s", line, whole[command], table)
				}
				if milliseconds.MatchString(table+wide) || strings.Contains(wide, "…") || wide == "" {
					t.Errorf("hearth %s: want no milliseconds, and whole texts with -o wide:\n%s", line, wide)
				}
				if text := x.match(line+" -o json", 0); !json.Valid([]byte(text)) {
					t.Errorf("hearth %s -o json: got %s", line, text)
				}
				if rows, err := csv.NewReader(strings.NewReader(x.match(line+" -o csv", 0))).ReadAll(); err != nil || len(rows) < 2 {
					t.Errorf("hearth %s -o csv: got %q, %v; want a header and rows, which addLongRows must add", line, rows, err)
				}
			}
		}
	}, gossipKey)
}
