//go:build e2e && spark

package spark

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
)

// dashboardAccount is the service user of the BI tool.
const dashboardAccount = "dashboards"

// books is the lasting directory of the step that joins both schedules.
func (d *workingDay) books() string { return d.shared + "/books" }

// startDashboard returns after the first refresh, for which the dashboard's server must start on the full cluster.
func (d *workingDay) startDashboard(t *testing.T) {
	d.client.shell(t, "root", "mkdir -m 777 "+d.books()+"{,/closed}")
	url := regexp.MustCompile(`SQLAlchemy: +(\S+)`).FindStringSubmatch(d.client.shell(t, dashboardAccount, "hearth login --show"))[1]
	script := fmt.Sprintf(`url='%s'; export SSL_CERT_FILE=~/.config/hearth/login/ca.pem
exec %s/bin/python %sdashboard.py "${url/TOKEN/$(jq -r .token %s.login)}" %s/closed %s/closing-time`,
		url, e2e.PythonEnv(t, "superset"), d.scripts, dashboardAccount, d.books(), d.shared)
	d.dashboard = e2e.StartLogged(t, "dashboard", nil, append(d.client.as(dashboardAccount), "bash", "-euc", script)...)
	d.dashboard.AwaitLog(t, `refresh \d+`)
}

// checkBooks wants one run of the join for each due time but the first, for which invoices has failed.
func (d *workingDay) checkBooks(t *testing.T) {
	var want strings.Builder
	for _, at := range d.due[1:] {
		fmt.Fprintln(&want, at.Unix())
	}
	e2e.Eventually(t, e2e.SparkWithin, "close has run for\n"+want.String(), func() string {
		<-time.After(time.Second)
		if got := e2e.ReadText(t, d.books()+"/bookmark"); got != want.String() {
			return "it has run for\n" + got
		}
		return ""
	})
	e2e.StartLogged(t, "close", nil, append(d.client.as(serviceAccount), "hearth", "wait", "close")...).Succeed(t)
}

// checkDashboard must follow checkBooks. PyHive repeats no call, so a refresh may fail when its master or its server
// stops. A refresh never shows less than the one before it, or a due time that lacks the sum of a predecessor.
func (d *workingDay) checkDashboard(t *testing.T) {
	d.client.write(t, d.shared+"/closing-time", "")
	log := d.dashboard.Succeed(t)
	t.Log(log)
	shown := 0
	for _, m := range regexp.MustCompile(`refresh (\d+) (\d+) (?:shows (\d+) (\d+)|fails.*)`).FindAllStringSubmatch(log, -1) {
		began, _ := strconv.ParseInt(m[1], 10, 64)
		ended, _ := strconv.ParseInt(m[2], 10, 64)
		if m[3] == "" {
			explains := func(o outage) bool { return o.began.Unix() <= ended && began <= o.ended.Unix() }
			if !slices.ContainsFunc(d.outages, explains) {
				t.Errorf("%s, although nothing had stopped", m[0])
			}
			continue
		}
		days, _ := strconv.Atoi(m[3])
		if days < shown || m[4] != strconv.Itoa(2*days) {
			t.Errorf("%s, want at least %d due times with two sums each", m[0], shown)
		}
		shown = days
	}
	if want := len(d.due) - 1; shown != want {
		t.Errorf("the dashboard shows %d due times in the end, want %d", shown, want)
	}
}

// outage is a time in which the test has stopped a master or a server.
type outage struct{ began, ended time.Time }

// endOutage records an outage that lasts until now.
func (d *workingDay) endOutage(began time.Time) {
	d.outages = append(d.outages, outage{began, time.Now()})
}
