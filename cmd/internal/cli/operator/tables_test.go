package operator

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
)

const (
	longName = "ip-10-100-200-123.eu-central-1.compute.internal"
	longText = "it has not responded since the switch in its rack lost power, which is a reason that needs more than a line"
)

func busyWorker(i int) api.WorkerView {
	return api.WorkerView{
		ID: model.WorkerID(fmt.Sprintf("worker-20261130061500-%08x", i)), Name: longName, State: model.WorkerAlive, Active: true,
		GRPCAddr: fmt.Sprint("host", i), Cores: 128, CoresAllocated: 96, CoresFree: 32, MemoryMiB: 500_000, MemoryAllocatedMiB: 200_000,
		CoresTotal: 128, MemoryTotalMiB: 512_000,
		Resources: map[string][]string{"gpu": {"0", "1"}}, ResourcesAllocated: map[string][]string{"gpu": {"0"}},
		Used:     api.UsedView{Cores: new(64.25), MemoryMiB: new(int64(102_400)), DiskMiB: new(int64(300))},
		HostUsed: api.UsedView{Cores: new(96.0), MemoryMiB: new(int64(128_000))},
		Labels:   map[string]string{"zone": "a", model.CapabilitySecrets: "true", model.SparkLabelAny: "true"},
	}
}

func render(t *testing.T, format string, table func(io.Writer) error) string {
	t.Helper()
	var text strings.Builder
	if err := (&cmdutil.Output{Format: format}).Print(&text, nil, table); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// words removes the alignment and the line breaks of text.
func words(text string) string { return strings.Join(strings.Fields(text), " ") }

func wantWords(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(words(text), part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func wantFit(t *testing.T, text string) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		if width := utf8.RuneCountInString(line); width > cmdutil.Width {
			t.Errorf("a line has %d columns: %s", width, line)
		}
	}
}

func TestTables_FitAndLoseNothingWhenWide(t *testing.T) {
	t.Parallel()
	const at, driver = "2020-11-30T06:15:00.123Z", "driver-20261130061500-0001"
	worker := busyWorker(1)
	worker.State, worker.Drain = model.WorkerUnreachable, &api.DrainView{Reason: longText, By: "ann", Since: at, DeadlineLeft: 3_599_123}
	workers := []api.WorkerView{worker}
	amount := api.AmountView{Cores: 1024, MemoryMiB: 500_000, Resources: map[string]int{"gpu": 16}}
	queue := api.QueueView{Name: "etl", MaxCores: 1024, AllowedUsers: []string{longName}, Load: api.LoadView{Allocated: amount, Waiting: amount}}
	tokens := []api.TokenView{{ID: "token-0123456789ab", Name: longName, Role: model.RoleSubmitter, CreatedAt: at, CreatedBy: longName}}
	events := []api.AuditView{
		{At: at, Principal: longName, Action: "transfer leadership", Object: driver, Outcome: model.AuditRefused, Count: 120, Reason: longText},
		{At: at, Object: longText},
	}
	cert := ca.CertInfo{File: longName + "/cert.pem", Name: longName, Hosts: []string{longName, longName}, SHA256: strings.Repeat("0", 64)}
	for name, table := range map[string]func(io.Writer) error{
		"workers": func(w io.Writer) error { return printWorkers(w, workers) },
		"drain":   func(w io.Writer) error { return drainTable(w, workers) },
		"masters": func(w io.Writer) error { return mastersTable(w, largeCluster().Masters) },
		"queues":  func(w io.Writer) error { return queuesTable(w, api.QueuesView{Queues: []api.QueueView{queue}}) },
		"tokens":  func(w io.Writer) error { return tokenTable(w, tokens) },
		"users":   func(w io.Writer) error { return usersTable(w, []UserView{{longName, []string{longText}, tokens, nil}}) },
		"groups": func(w io.Writer) error {
			return groupsTable(w, []GroupView{{Name: longName, Members: []string{longText}}})
		},
		"secrets": func(w io.Writer) error {
			return secretsTable(w, []api.SecretView{{Name: longName, User: longName, UpdatedAt: at, KeyID: "0123456789abcdef"}})
		},
		"webhooks": func(w io.Writer) error {
			return webhooksTable(w, []api.WebhookView{{Name: "oncall", Host: longName, UpdatedAt: at, LastError: longText}})
		},
		"settings": func(w io.Writer) error {
			return settingsTable(w, []settingRow{{Name: "spark.jars", Value: longName + longText}})
		},
		"audit": func(w io.Writer) error { return auditTable(w, events, false) },
		"ca":    func(w io.Writer) error { return caTable(w, []ca.CertInfo{cert}, time.Now()) },
	} {
		t.Run(name, func(t *testing.T) {
			short, wide := render(t, cmdutil.FormatTable, table), render(t, cmdutil.FormatWide, table)
			wantFit(t, short)
			if strings.Contains(short, "2020-") || strings.Contains(short, "20261130061500-") != strings.Contains(wide, "20261130061500-") {
				t.Errorf("want ages and IDs, got:\n%s", short)
			}
			if !strings.Contains(wide, longName) || strings.Contains(wide, "…") || strings.Contains(wide, ".123") {
				t.Errorf("want whole texts and no milliseconds with -o wide, got:\n%s", wide)
			}
		})
	}
}

func TestTables_KeepWhatUsersType(t *testing.T) {
	t.Parallel()
	amount := api.AmountView{Cores: 1024, MemoryMiB: 512 << 10, Resources: map[string]int{"gpu": 16}}
	queue := api.QueueView{Name: "analytics-interactive", MaxCores: 1024, MaxMemoryMiB: 512 << 10, Load: api.LoadView{Allocated: amount, Waiting: amount}}
	text := render(t, cmdutil.FormatTable, func(w io.Writer) error { return queuesTable(w, api.QueuesView{Queues: []api.QueueView{queue}}) })
	wantFit(t, text)
	wantWords(t, text, "analytics-interactive 1024 cores, 512g 1024 cores, 512g, 16 gpu")

	event := api.AuditView{Principal: longName, Action: "start connect server", Object: longText, Outcome: model.AuditOK}
	text = render(t, cmdutil.FormatTable, func(w io.Writer) error { return auditTable(w, []api.AuditView{event}, false) })
	wantFit(t, text)
	wantWords(t, text, "OUTCOME - ip-10", event.Action)
}

func TestSecrets_ShowTheKeyOnlyWhenWide(t *testing.T) {
	t.Parallel()
	table := func(w io.Writer) error {
		return secretsTable(w, []api.SecretView{{Name: "db", User: "ann", KeyID: "0123abcd"}})
	}
	wantWords(t, render(t, cmdutil.FormatTable, table), "NAME OWNER UPDATED db")
	wantWords(t, render(t, cmdutil.FormatWide, table), "ENCRYPTION KEY ID db ann - 0123abcd")
}

func TestAuditFollow_PrintsTheHeaderOnce(t *testing.T) {
	t.Parallel()
	for format, header := range map[string]string{cmdutil.FormatTable: "OUTCOME", cmdutil.FormatWide: "CREDENTIAL", cmdutil.FormatCSV: "principal"} {
		var out strings.Builder
		f := auditFlags{out: cmdutil.Output{Format: format}}
		for i, batch := range [][]model.AuditLine{{{Principal: "ann"}}, nil, {{Principal: "bob"}}} {
			if err := f.show(&out, batch, i == 0); err != nil {
				t.Fatal(err)
			}
		}
		if got := out.String(); strings.Count(got, header) != 1 || strings.Count(got, "\n") != 3 || !strings.Contains(got, "bob") {
			t.Errorf("%s: got\n%s", format, got)
		}
	}
}
