package cluster

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func TestWorkers_NamesWhatIsMissing(t *testing.T) {
	labels := map[string]string{model.SparkLabelAny: "true"}
	for name := range model.Capabilities() {
		labels[name] = model.CapabilityValue
	}
	delete(labels, model.CapabilityCPUWeight)
	delete(labels, model.CapabilityProcessLimit)
	var out strings.Builder
	noteLacks(&out, []api.WorkerView{{Name: "a", State: model.WorkerAlive, Labels: labels}, {Name: "b", State: model.WorkerLeft}})
	if got, want := clitest.Words(out.String()), "no CPU weights, no process limits: a "+model.Capabilities()[model.CapabilityCPUWeight]; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWorkers_ShowUsedBesideAllocated(t *testing.T) {
	measured := busyWorker(0)
	measured.Name = "node07"
	blind := api.WorkerView{ID: "w", Name: "b", State: model.WorkerAlive, Cores: 4, MemoryMiB: 1024, Used: api.UsedView{Note: "no procfs"}}
	table := func(w io.Writer) error { return printWorkers(w, []api.WorkerView{measured, blind}) }
	clitest.WantWords(t, clitest.Render(t, cmdutil.FormatTable, table),
		"ALIVE node07 96/128 195.3g/488.3g 64.2 100g w ALIVE b 0/4 0/1g - - - b: cannot measure: no procfs")
	clitest.WantWords(t, clitest.Render(t, cmdutil.FormatWide, table),
		"64.2 100g 300m 75%/25%/- 0 gpu=1/2 zone=a - 128 cores, 500g", "- cannot measure: no procfs")
}

func TestWorkers_NotesAreBounded(t *testing.T) {
	var out strings.Builder
	noteReasons(&out, largeCluster().Workers)
	if got := out.String(); strings.Count(got, clitest.LongName) != maxNamed || !strings.HasSuffix(got, "and 90 more (-o wide)\n") {
		t.Errorf("got:\n%s", got)
	}
}

func TestWorkers_OverbookedCoresHideNoFreeOnes(t *testing.T) {
	t.Parallel()
	workers := []api.WorkerView{
		{ID: "w1", Active: true, Cores: 9, CoresAllocated: 11},
		{ID: "w2", Active: true, Cores: 9, CoresAllocated: 7, CoresFree: 2},
	}
	var out strings.Builder
	if err := errors.Join(workersTable(&out, workers), capacityTable(&out, workers)); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"11/9 (overbooked)", "7/9 0", "cores 18 18 (2 overbooked) 2"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
