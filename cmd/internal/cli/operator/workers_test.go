package operator

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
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
	if got, want := out.String(), "\nno CPU weights, no process limits: a\n  "+model.Capabilities()[model.CapabilityCPUWeight]+"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWorkers_ShowUsedBesideAllocated(t *testing.T) {
	measured := api.WorkerView{
		ID: "worker-20261130061500-5f0c2a9d", Name: "rack1-node07", State: model.WorkerAlive,
		Cores: 128, CoresAllocated: 96, MemoryMiB: 500_000, MemoryAllocatedMiB: 200_000, CoresTotal: 128, MemoryTotalMiB: 512_000,
		Used:     api.UsedView{Cores: new(64.25), MemoryMiB: new(int64(102_400)), DiskMiB: new(int64(300))},
		HostUsed: api.UsedView{Cores: new(96.0), MemoryMiB: new(int64(128_000))},
		Labels:   map[string]string{"zone": "a", model.CapabilitySecrets: "true", model.SparkLabelAny: "true"},
	}
	blind := api.WorkerView{ID: "w", Name: "b", State: model.WorkerAlive, Cores: 4, MemoryMiB: 1024, Used: api.UsedView{Note: "no procfs"}}
	var out strings.Builder
	if err := workersTable(&out, []api.WorkerView{measured, blind}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(out.String(), "\n")
	for i, want := range []string{
		"ALIVE rack1-node07 96/128 64.2 195.3g/488.3g 100g 300m 75%/25%/- zone=a",
		"ALIVE b 0/4 - 0m/1g - - - cannot measure: no procfs",
	} {
		if got := strings.Join(strings.Fields(lines[i+1])[1:], " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if len(lines[0]) > 120 {
		t.Errorf("the head has %d columns, want at most 120", len(lines[0]))
	}
}
