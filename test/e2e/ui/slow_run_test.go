//go:build e2e

package ui

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestWeb_CauseOfASlowRunReplacesIdleCores(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	b, c, _, site := openSite(t, e2e.Size{Masters: 1, Workers: 1, Cores: 32})
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")), ".tiles")
	const summary = `[{"id":3,"line":"etl.py:9","busy_ms":11000,"listed_paths":5000}]`
	id := strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--cores", "8", "--memory", "64m", "--",
		"sh", "-c", "echo '"+summary+"' >.hearth-stages; sleep 11").WantCode(t, 0).Stdout)
	b.Open(t, site+"/jobs/"+id, "h1")
	c.Run(t, "wait", id).WantCode(t, 0)
	b.Until(t, "the open page shows the cause", `document.querySelector("main").innerText.includes("3 (etl.py:9) lost about 11s")`)
	b.Until(t, "the advice about idle cores gives way", `document.querySelector('li[title="IDLE_CORES"]')?.checkVisibility() === false`)
	wantQuiet(t, b, site)
}
