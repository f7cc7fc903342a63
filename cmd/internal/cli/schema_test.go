package cli

import (
	"flag"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/daemon"
	"github.com/hearthd/hearth/cmd/internal/cli/job"
	"github.com/hearthd/hearth/cmd/internal/cli/login"
	"github.com/hearthd/hearth/cmd/internal/cli/operator"
	"github.com/hearthd/hearth/cmd/internal/cli/secret"
	"github.com/hearthd/hearth/cmd/internal/cli/spark"
	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/cmd/internal/cli/user"
	"github.com/hearthd/hearth/cmd/internal/simulate"
	"github.com/hearthd/hearth/test/support/openapitest"
	"github.com/hearthd/hearth/workerd/admin"
)

// jsonOutputs lists the -o json type of each command.
var jsonOutputs = []struct {
	command string
	view    any
}{
	{"job show, rerun, schedule run, spark submit, submit, wait", api.JobView{}},
	{"job show --submission, schedule show --submission", api.SubmissionView{}},
	{"job download", job.DownloadView{}},
	{"job show --url", job.JobURLView{}},
	{"spark connect start, spark connect restart", spark.ConnectStartedView{}},
	{"cluster current", login.CurrentClusterView{}},
	{"cluster list", login.LoginsView{}},
	{"job list", api.JobsResponse{}},
	{"operator audit", operator.AuditView{}},
	{"operator audit -f, for each line", api.AuditView{}},
	{"operator ca show", operator.CAView{}},
	{"worker drain, worker undrain", cluster.DrainedView{}},
	{"spark connect list", api.ConnectServersView{}},
	{"cluster remove, kill, operator raft transfer, operator raft leave, queue set, queue delete", cmdutil.DoneView{}},
	{"operator gossip keys", operator.GossipKeysView{}},
	{"operator gossip members", operator.GossipView{}},
	{"operator raft list", operator.RaftView{}},
	{"operator snapshot inspect", operator.SnapshotView{}},
	{"operator recover", daemon.RecoverView{}},
	{"queue list", api.QueuesView{}},
	{"schedule list", api.SchedulesView{}},
	{"schedule show", api.ScheduleView{}},
	{"schedule pause, schedule resume, schedule delete", cmdutil.DoneView{}},
	{"submit, spark submit, with --schedule", submit.ScheduledView{}},
	{"settings get", cluster.SettingsView{}},
	{"settings get NAME", cluster.SettingView{}},
	{"settings set", cluster.SettingsSetView{}},
	{"operator simulate", simulate.Result{}},
	{"operator simulate --workers", simulate.Report{}},
	{"status", cluster.StatusView{}},
	{"operator token create", user.TokenCreatedView{}},
	{"operator token list", user.TokensView{}},
	{"group list", user.GroupsView{}},
	{"secret list", secret.SecretsView{}},
	{"usage", api.UsageView{}},
	{"user add, user renew", user.TokenCreatedView{}},
	{"user list", user.UsersView{}},
	{"user remove", user.RemovalView{}},
	{"version", cmdutil.VersionView{}},
	{"worker status, worker restart, worker drain --self", admin.Status{}},
	{"webhook list", api.WebhooksView{}},
	{"why", api.Why{}},
	{"worker list", cluster.WorkersView{}},
}

func TestJSON_HasWhatIsPromised(t *testing.T) {
	views := map[string]any{}
	for _, output := range slices.Backward(jsonOutputs) { // the first entry of a command is its usual output
		for command := range strings.SplitSeq(output.command, ", ") {
			views[command] = output.view
		}
	}
	doc := openapitest.Load(t)
	for command, promises := range openapitest.Outputs(t, "../../../docs/reference/compatibility.md") {
		view, known := views[command]
		if !known {
			t.Fatalf("jsonOutputs lacks %q", command)
		}
		for _, promise := range promises {
			path, isPath := strings.CutPrefix(promise, ".")
			if !isPath {
				doc.Check(t, promise, view)
			} else if openapitest.Field(reflect.TypeOf(view), path) == nil {
				t.Errorf("hearth %s -o json lacks %s", command, promise)
			}
		}
	}
}

var update = flag.Bool("update", false, "update docs/reference/cli.md")

// fields lists the JSON fields of a struct with their kinds, nested ones
// indented.
func fields(b *strings.Builder, indent string, t reflect.Type) {
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" {
			continue
		}
		if options != "" {
			options = ", " + options
		}
		kind, nested := kindOf(f.Type)
		if f.Anonymous && name == "" { // encoding/json inlines embedded structs
			fields(b, indent, nested)
			continue
		}
		fmt.Fprintf(b, "%s%s: %s%s\n", indent, name, kind, options)
		if nested != nil {
			fields(b, indent+"  ", nested)
		}
	}
}

// kindOf returns the JSON type name of t and the struct type it contains, if any.
func kindOf(t reflect.Type) (kind string, nested reflect.Type) {
	if t == reflect.TypeFor[time.Time]() {
		return "time", nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return "object", t
	case reflect.Pointer: // null, or absent with omitempty
		return kindOf(t.Elem())
	case reflect.Slice:
		kind, nested = kindOf(t.Elem())
		return "list of " + kind, nested
	case reflect.Map:
		kind, nested = kindOf(t.Elem())
		return "map to " + kind, nested
	case reflect.String:
		return "string", nil
	case reflect.Bool:
		return "boolean", nil
	case reflect.Int, reflect.Int64, reflect.Uint32, reflect.Uint64:
		return "integer", nil
	case reflect.Float64:
		return "number", nil
	default:
		return "UNEXPECTED " + t.String(), nil
	}
}

func TestJSON_FieldNames(t *testing.T) {
	var b strings.Builder
	for _, v := range jsonOutputs {
		fields(&b, "", reflect.TypeOf(v.view))
	}
	for line := range strings.Lines(b.String()) {
		name, _, field := strings.Cut(strings.TrimSpace(line), ": ")
		if field && (name == "" || name != strings.ToLower(name)) || strings.Contains(line, "UNEXPECTED") {
			t.Errorf("%q: want a name in snake_case and a kind that JSON has", line)
		}
	}
}

func TestJSON_NoNulls(t *testing.T) {
	for _, v := range jsonOutputs {
		var b strings.Builder
		if err := cmdutil.PrintJSON(&b, v.view); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			if strings.Contains(line, "null") {
				t.Errorf("%s: %s", v.command, strings.TrimSpace(line))
			}
		}
	}
	var b strings.Builder
	merged := api.JobView{Driver: &api.DriverProcess{}, ID: "driver-1"}
	if err := cmdutil.PrintJSON(&b, api.JobsResponse{Jobs: []api.JobView{merged}}); err != nil || strings.Contains(b.String(), "null") {
		t.Errorf("a list with a driver in it: %v\n%s", err, b.String())
	}
}
