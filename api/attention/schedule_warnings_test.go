package attention

import (
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// warningsOf submits a schedule on Thursday, 31 December 2026.
func warningsOf(cron, zone string, p model.ProcessSpec) string {
	now := time.Date(2026, time.December, 31, 12, 0, 0, 0, time.UTC)
	job := model.JobSpec{ProcessSpec: p}
	return strings.Join(ScheduleWarnings(api.ScheduleView{Cron: cron, TimeZone: zone}, job, 10_000, now), "\n")
}

func TestScheduleWarnings_RunThatHangsCostsTheNext(t *testing.T) {
	for _, c := range []struct {
		cron, zone   string
		limit, grace time.Duration
		want         string
	}{
		{"@daily", "", 24 * time.Hour, 0, "--max-runtime 1d and the kill grace of 10s do not end within the 1d"},
		{"@daily", "", 23 * time.Hour, 0, ""},
		{"@daily", "", 0, 0, ""},
		{"@daily", "Europe/Berlin", 23 * time.Hour, 0, "23h from Sun 2027-03-28 00:00 to Mon 2027-03-29 00:00"},
		{"@hourly", "", 55 * time.Minute, 0, ""},
		{"@hourly", "", 55 * time.Minute, 5 * time.Minute, "kill grace of 5m"},
		{"0 2 * * thu,fri", "", 48 * time.Hour, 0, "within the 1d"},
		{"0 1,22 * * *", "", 4 * time.Hour, 0, "within the 3h"},
		{"@monthly", "", 28 * day, 0, "from Mon 2027-02-01"},
		{"*/90 * * * *", "", 0, 0, "does not mean every 90 minutes"},
	} {
		got := warningsOf(c.cron, c.zone, model.ProcessSpec{MaxRuntimeMs: c.limit.Milliseconds(), KillGraceMs: c.grace.Milliseconds()})
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestScheduleWarnings_DateFromTheShell(t *testing.T) {
	for text, want := range map[string]string{
		"2026-12-30": "2026-12-30", "--day=2027-01-01": "2027-01-01", "in_20261230.csv": "20261230", "s3a://b/2026/12/30/*": "2026/12/30",
		"30.12.2026": "30.12.2026", "12/30/2026": "12/30/2026", "12/30/26": "12/30/26", "dt=2026-12-24": "2026-12-24",
		"t/year=2026/month=12/day=30/": "year=2026/month=12/day=30", "--year 2026 --month 12 --day 30": "year 2026 --month 12 --day 30",
		"2026-12-30T02:00:00Z": "2026-12-30", "20261230T020000": "20261230", "20261230020000": "20261230020000",
		"1798632000": "1798632000", "1798632000000": "1798632000000", "Wed Dec 30 12:00:00 UTC 2026": "Wed Dec 30", "30-Dec-2026": "30-Dec-2026",
		"2026-12": "2026-12", "m=202611": "202611", "year=2026/month=11": "year=2026/month=11",
		"2026-12-29 2026-12-30 2026-12-29": "2026-12-29, 2026-12-30",

		"2020-01-01": "", "2026-12-01": "", "year=2026/month=12/day=01": "", "2026-09": "", "2099-12-31": "", "9920261230": "",
		"1000000000": "", "2147483647": "", "1.1.27": "", "./etl-20261230.jar": "", "sh -c $(date +%F)": "", "2026": "",
	} {
		for _, p := range []model.ProcessSpec{
			{Command: model.Command{Argv: strings.Fields("etl " + text)}},
			{Command: model.Command{Env: []string{"DAY=" + text}}},
			{SparkProperties: map[string]string{"spark.etl.day": text}},
			{Command: model.Command{Dir: text}},
			{Files: []model.File{{Name: text}}},
			{Artifacts: []model.Artifact{{Name: text}}},
		} {
			got := warningsOf("@daily", "", p)
			if (got == "") != (want == "") || want != "" && !strings.Contains(got, "the date "+want+", even") {
				t.Errorf("%s: got %q, want a warning about %q", text, got, want)
			}
		}
	}
	if warningsOf("@monthly", "", model.ProcessSpec{Command: model.Command{Argv: []string{"2026-11-01"}}}) == "" {
		t.Error("got no warning about the start of last month in a monthly job")
	}
}

func TestScheduleWarnings_DateThatNoShellComputes(t *testing.T) {
	for line, want := range map[string]bool{
		"etl $HEARTH_SCHEDULED_TIME": true, "./etl.sh --day=${HEARTH_SCHEDULED_TIME}": true, "etl $(date)": true, "etl `date`": true,
		"/bin/bash -lc $HEARTH_SCHEDULED_TIME": false, "env A=1 sh -ec $(date)": false, "etl $PRICE": false,
	} {
		got := warningsOf("@daily", "", model.ProcessSpec{Command: model.Command{Argv: strings.Fields(line)}})
		if strings.Contains(got, "no shell runs the command") != want {
			t.Errorf("%s: got %q, want a warning: %t", line, got, want)
		}
	}
}
