//go:build e2e

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

// Runs docs/http-api.md against a standby of a secured cluster, with a submitter's token and no
// client certificate.
func TestDocs_HTTPAPI(t *testing.T) {
	for _, tool := range []string{"curl", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs " + tool)
		}
	}
	t.Setenv(secureVariable, "1")
	c := newCluster(t, size{workers: 1})
	page, standby := filepath.Join("..", "..", "docs", "http-api.md"), c.standbys(t)[0]
	connect := blocks(t, page, "## Connect", "sh")[0]
	shell := func(token, script string) result {
		env := c.env(c.masterList, "MASTER_URL=https://"+standby.HTTP, config.EnvTokenFile+"="+token)
		return startWith(t, c.dir, "bash", env, "", "-euo", "pipefail", "-c", connect+script).wait(t)
	}
	ann := c.createToken(t, model.RoleSubmitter, "ann")
	var script, want string
	for _, heading := range []string{"## Run a job", "## Retry safely", "## Kill"} {
		script += strings.Join(blocks(t, page, heading, "sh"), "")
		want += strings.Join(blocks(t, page, heading, "text"), "")
	}
	if got := shell(ann, script).wantCode(t, 0).stdout; got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}

	// These requests wait for a label, so that their views do not change.
	var id string
	for flags, fields := range map[string]string{
		"":                        ``,
		"--completions 5":         `"completions": 5,`,
		"--executors 2":           `"executors": 2,`,
		"--service":               `"service": true,`,
		"--service --max-cores 3": `"service": true, "max_cores": 3,`,
	} {
		id = strings.TrimSpace(shell(ann, `api /v1/apps -d '{`+fields+`"command": ["/bin/true"], "require": {"no": "such"}}' | jq -r .id`).wantCode(t, 0).stdout)
		byCLI := c.as(t, ann, strings.Fields("submit --detach --require no=such "+flags+" -- /bin/true")...).wantCode(t, 0).app(t)
		got, want := c.describe(t, model.AppID(id)), c.describe(t, byCLI)
		want.ID, want.SubmittedAt, want.ChangeIndex = got.ID, got.SubmittedAt, got.ChangeIndex
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("defaults of %q (-CLI +HTTP):\n%s", flags, diff)
		}
	}

	shell(c.createToken(t, model.RoleViewer, "vera"), `api /v1/apps -d '{"command": ["true"]}'`).wantStderr(t, "403")
	shell(c.createToken(t, model.RoleSubmitter, "bob"), "api /v1/apps/"+id+"/kill -X POST").wantStderr(t, "403")
	eventually(t, settleWithin, "the audit log has the same events as for gRPC", func() string {
		return missing(c.auditLog(t, standby), []string{"ann: register app " + id + ": ok", "vera: register app : refused", "bob: kill app " + id + ": refused"})
	})

	if leader := c.leader(t); leader != standby && !testing.Short() {
		const submit = `api /v1/apps -d '{"command": ["true"], "request_id": "once"}' --retry 9 -o id.json && cat id.json`
		before := shell(ann, submit).wantCode(t, 0).stdout
		leader.proc.kill9(t)
		if after := shell(ann, submit).wantCode(t, 0).stdout; after != before {
			t.Errorf("a retry during a failover got %s, want %s", after, before)
		}
		c.restart(t, leader)
	}
}
