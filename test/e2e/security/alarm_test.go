//go:build e2e

package security

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/e2e"
)

func TestAlarm_WorkerWithSharedAccount(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	await := func(want bool) {
		t.Helper()
		e2e.Eventually(t, e2e.SettleWithin, fmt.Sprint("the alarm is active: ", want), func() string {
			if out := c.Run(t, "status", "-o", "wide").WantCode(t, 0).Stdout; strings.Contains(out, api.SharedAccountAdvice) != want {
				return out
			}
			return ""
		})
	}
	c.Run(t, "operator", "token", "create", "--role", "submitter", "--user", "bob").WantCode(t, 0)
	await(true)
	if c.LogLines(t, c.Masters[0], api.SharedAccountAdvice) == 0 {
		t.Error("the master did not log the alarm")
	}
	c.Workers[0].Proc.Signal(t, syscall.SIGTERM)
	await(false)
}
