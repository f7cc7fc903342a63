package app

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
)

func TestAppExtras_SparkDriver(t *testing.T) {
	v := api.JobView{JobSpecView: api.JobSpecView{DriverAddr: "d1:4000", UIURL: "http://d1:4040\x1b[2J"}}
	want := []string{"driver addr d1:4000", "spark ui    http://d1:4040\\x1b[2J"}
	if diff := cmp.Diff(want, appExtras(v)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestWhyState_IdleExecutorIsNotOneOfZero(t *testing.T) {
	if got, want := whyState(api.Why{Kind: api.WhyApp, State: "RUNNING", Live: 1}), "RUNNING  1 executor"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
