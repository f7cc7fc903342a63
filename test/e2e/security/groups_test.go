//go:build e2e

package security

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

func TestGroups_ChangesApplyToOpenStreams(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 1})
	olga, bob := c.CreateToken(t, model.RoleOperator, "olga"), c.CreateToken(t, model.RoleSubmitter, "bob")
	operator := func(line string) string { return c.As(t, olga, strings.Fields(line)...).WantCode(t, 0).Stdout }
	operator("group add services etl")
	operator("queue set prod --groups services")
	operator("group add oncall bob")
	operator("group grant oncall read --queue prod")
	for command, want := range map[string]string{"group list": "queue:prod", "queue list -o wide": "group:services"} {
		if got := operator(command); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	resp, err := clientAs(t, c, c.CreateToken(t, model.RoleSubmitter, "etl")).SubmitJob(t.Context(), model.JobSpec{
		Name: "job", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Queue: "prod",
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{
			"sh", "-c", "echo stage 7 >.hearth-progress; while echo line; do sleep 0.1; done",
		}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	id := string(resp.Job)
	e2e.Eventually(t, e2e.SettleWithin, "the driver is placed", func() string {
		if v := c.Driver(t, id); v.Attempt == 0 {
			return string(v.State)
		}
		return ""
	})
	e2e.Eventually(t, e2e.SettleWithin, "a reader of the logs sees the progress", func() string {
		if out := c.As(t, bob, "job", "show", id).WantCode(t, 0).Stdout; !regexp.MustCompile(`progress +stage 7`).MatchString(out) {
			return out
		}
		return ""
	})
	c.As(t, bob, "group", "grant", "oncall", "kill", "--queue", "prod").WantCode(t, e2e.RefusedCode)
	c.As(t, bob, "kill", id).WantCode(t, e2e.RefusedCode)

	ctx, cancel := context.WithTimeout(t.Context(), e2e.SettleWithin)
	defer cancel()
	var once sync.Once
	req := api.LogRequest{Ref: resp.Job.Ref(1), Stream: api.LogStdout, Follow: true}
	err = clientAs(t, c, bob).ReadLog(ctx, req, func(api.LogChunk) error {
		once.Do(func() { operator("group remove oncall bob") })
		return nil
	})
	if !errors.Is(err, model.ErrRejected) {
		t.Errorf("follow after the removal: got %v, want ErrRejected", err)
	}
	for _, req.Stream = range []api.LogStream{api.LogProgress, api.LogStages} {
		if err := clientAs(t, c, bob).ReadLog(ctx, req, func(api.LogChunk) error { return nil }); !errors.Is(err, model.ErrRejected) {
			t.Errorf("%s after the removal: got %v, want ErrRejected", req.Stream, err)
		}
	}

	operator("group add oncall bob")
	operator("group grant oncall kill --user etl")
	c.As(t, bob, "kill", id).WantCode(t, 0)
	operator("group delete oncall")
	c.As(t, bob, "logs", id).WantCode(t, e2e.RefusedCode)
	if missing := e2e.MissingAudit(c.AuditLog(t, c.Masters[0]), []string{
		"olga: set setting group.oncall.member.bob=false: ok", "bob: kill job " + id + ": ok",
	}); missing != "" {
		t.Error(missing)
	}
}
