package cluster

import (
	"fmt"
	"io"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func busyWorker(i int) api.WorkerView {
	return api.WorkerView{
		ID: model.WorkerID(fmt.Sprintf("worker-20261130061500-%08x", i)), Name: clitest.LongName, State: model.WorkerAlive, Active: true,
		GRPCAddr: fmt.Sprint("host", i), Cores: 128, CoresAllocated: 96, CoresFree: 32, MemoryMiB: 500_000, MemoryAllocatedMiB: 200_000,
		CoresTotal: 128, MemoryTotalMiB: 512_000,
		Resources: map[string][]string{"gpu": {"0", "1"}}, ResourcesAllocated: map[string][]string{"gpu": {"0"}},
		Used:     api.UsedView{Cores: new(64.25), MemoryMiB: new(int64(102_400)), DiskMiB: new(int64(300))},
		HostUsed: api.UsedView{Cores: new(96.0), MemoryMiB: new(int64(128_000))},
		Labels:   map[string]string{"zone": "a", model.CapabilitySecrets: "true", model.SparkLabelAny: "true"},
	}
}

func TestTables_FitAndLoseNothingWhenWide(t *testing.T) {
	t.Parallel()
	worker := busyWorker(1)
	worker.State, worker.Drain = model.WorkerUnreachable, &api.DrainView{Reason: clitest.LongText, By: "ann", Since: clitest.LongAgo, DeadlineLeft: 3_599_123}
	workers := []api.WorkerView{worker}
	amount := api.AmountView{Cores: 1024, MemoryMiB: 500_000, Resources: map[string]int{"gpu": 16}}
	queue := api.QueueView{Name: "etl", MaxCores: 1024, AllowedUsers: []string{clitest.LongName}, Load: api.LoadView{Allocated: amount, Waiting: amount}}
	clitest.CheckTables(t, map[string]func(io.Writer) error{
		"workers": func(w io.Writer) error { return printWorkers(w, workers) },
		"drain":   func(w io.Writer) error { return drainTable(w, workers) },
		"masters": func(w io.Writer) error { return MastersTable(w, largeCluster().Masters) },
		"queues":  func(w io.Writer) error { return queuesTable(w, api.QueuesView{Queues: []api.QueueView{queue}}) },
		"webhooks": func(w io.Writer) error {
			return webhooksTable(w, []api.WebhookView{{Name: "oncall", Host: clitest.LongName, UpdatedAt: clitest.LongAgo, LastError: clitest.LongText}})
		},
		"settings": func(w io.Writer) error {
			return settingsTable(w, []settingRow{{Name: "spark.jars", Value: clitest.LongName + clitest.LongText}})
		},
	})
}

func TestTables_KeepWhatUsersType(t *testing.T) {
	t.Parallel()
	amount := api.AmountView{Cores: 1024, MemoryMiB: 512 << 10, Resources: map[string]int{"gpu": 16}}
	queue := api.QueueView{Name: "analytics-interactive", MaxCores: 1024, MaxMemoryMiB: 512 << 10, Load: api.LoadView{Allocated: amount, Waiting: amount}}
	text := clitest.Render(t, cmdutil.FormatTable, func(w io.Writer) error { return queuesTable(w, api.QueuesView{Queues: []api.QueueView{queue}}) })
	clitest.WantFit(t, text)
	clitest.WantWords(t, text, "analytics-interactive 1024 cores, 512g 1024 cores, 512g, 16 gpu")
}
