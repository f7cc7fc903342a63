package web

import (
	"testing"

	"github.com/hearthd/hearth/api"
)

func TestProse_BackticksBecomeCodeOrLinks(t *testing.T) {
	t.Parallel()
	logs := func(job, process string) string {
		path := "/logs/" + job + "/" + process
		return `<a href="/jobs/` + job + `#logs"><code>hearth logs ` + job + "/" + process + `</code></a> ` +
			`(<a href="` + path + `/stdout">stdout</a>, <a href="` + path + `/stderr">stderr</a>)`
	}
	for text, want := range map[string]string{
		"lower `--cores` or `<b>`":             "lower <code>--cores</code> or <code>&lt;b&gt;</code>",
		"see `hearth logs " + someApp + "/3`.": "see " + logs(someApp, "3") + ".",
		"`hearth logs " + someDriver + "/2`":   logs(someDriver, "2"),
		"`hearth why " + someApp + "`":         `<a href="/jobs/` + someApp + `"><code>hearth why ` + someApp + "</code></a>",
		"see `hearth worker list`":             `see <a href="/workers"><code>hearth worker list</code></a>`,
		"`hearth kill " + someApp + "`":        "<code>hearth kill " + someApp + "</code>",
		"`hearth logs //evil.example/1`":       "<code>hearth logs //evil.example/1</code>",
		"`hearth why " + someApp + "/../../x`": "<code>hearth why " + someApp + "/../../x</code>",
		"unexpected `fi <i>":                   "unexpected `fi &lt;i&gt;",
	} {
		s := newFake()
		s.waiting = []api.Why{{ID: someApp, Reasons: []api.WhyReason{{Code: api.WhyNeverFits, Text: text}}}}
		s.snap.Ended[0].Reason = text
		h := handlerOf(s)
		wants(t, get(t, h, "/jobs/"+someApp), `<li title="NEVER_FITS">`+want, `id="logs"`)
		wants(t, get(t, h, endedApp), `class="reason">`+want+"</p>")
		wants(t, get(t, h, "/jobs?state=failed"), `class="note">`+want+"</p>")
	}
}
