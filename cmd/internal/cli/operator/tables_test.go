package operator

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
)

func TestTables_FitAndLoseNothingWhenWide(t *testing.T) {
	t.Parallel()
	const driver = "driver-20261130061500-0001"
	events := []api.AuditView{
		{
			At: clitest.LongAgo, Principal: clitest.LongName, Action: "transfer leadership", Object: driver,
			Outcome: model.AuditRefused, Count: 120, Reason: clitest.LongText,
		},
		{At: clitest.LongAgo, Object: clitest.LongText},
	}
	cert := ca.CertInfo{
		File: clitest.LongName + "/cert.pem", Name: clitest.LongName,
		Hosts: []string{clitest.LongName, clitest.LongName}, SHA256: strings.Repeat("0", 64),
	}
	clitest.CheckTables(t, map[string]func(io.Writer) error{
		"audit": func(w io.Writer) error { return auditTable(w, events, false) },
		"ca":    func(w io.Writer) error { return caTable(w, []ca.CertInfo{cert}, time.Now()) },
	})
}

func TestTables_KeepWhatUsersType(t *testing.T) {
	t.Parallel()
	event := api.AuditView{Principal: clitest.LongName, Action: "start connect server", Object: clitest.LongText, Outcome: model.AuditOK}
	text := clitest.Render(t, cmdutil.FormatTable, func(w io.Writer) error { return auditTable(w, []api.AuditView{event}, false) })
	clitest.WantFit(t, text)
	clitest.WantWords(t, text, "OUTCOME - ip-10", event.Action)
}
