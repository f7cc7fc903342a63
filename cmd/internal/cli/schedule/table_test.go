package schedule

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/model"
)

func TestTables_FitTheWidth(t *testing.T) {
	at := model.RFC3339(time.Now().Add(100 * time.Minute).UnixMilli())
	text := strings.Repeat("a rather long text ", 20)
	runs := []api.RunView{{ID: "driver-20261130061500-0003", State: "FINISHED", DueAt: at, DueCount: 1440, StartedAt: at, ElapsedMs: 3_599_000, Reason: text}}
	// These names are IDs, so the tables cannot cut them.
	const name, user = "nightly-customer-aggregation-and-export-for-europe", "annabelle-featherstonehaugh"
	schedule := api.ScheduleView{
		Name: name, User: user, Cron: "0,30 2-20 * * 1-5", TimeZone: "America/Los_Angeles", Next: []string{at, at, at, at},
		SubmittedAt: at, Problems: []string{text}, Runs: runs,
	}
	clitest.PrintedWithinWidth(t, func(w io.Writer) error { return schedulesTable(w, []api.ScheduleView{schedule}) })
	clitest.PrintedWithinWidth(t, func(w io.Writer) error { return scheduleTable(w, schedule) })
}
