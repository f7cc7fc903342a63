//go:build linux

package workerd

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/model"
)

// usedGauges exports the three values of a model.Used.
type usedGauges struct{ cores, memory, disk *prometheus.Desc }

func newProcessGauges() usedGauges {
	gauge := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"app", "executor", "user"}, nil)
	}
	return usedGauges{
		cores: gauge("hearth_worker_process_used_cores",
			"CPU time per second of a running executor or driver and its descendants."),
		memory: gauge("hearth_worker_process_used_memory_bytes",
			"Memory of a running executor or driver and its descendants, without the page cache."),
		disk: gauge("hearth_worker_process_used_disk_bytes", "Scratch disk of a running executor or driver."),
	}
}

func newHostGauges() usedGauges {
	gauge := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	return usedGauges{
		cores:  gauge("hearth_worker_host_used_cores", "CPU time per second of all processes on the host."),
		memory: gauge("hearth_worker_host_used_memory_bytes", "Memory used on the host, without the page cache."),
		disk:   gauge("hearth_worker_host_used_disk_bytes", "Used space of the volumes with scratch directories."),
	}
}

// collect omits the values that are unmeasured.
func (g usedGauges) collect(ch chan<- prometheus.Metric, u model.Used, labels ...string) {
	export := func(desc *prometheus.Desc, value int64, unit float64) {
		if value != model.Unmeasured {
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value)*unit, labels...)
		}
	}
	export(g.cores, u.MilliCores, 0.001)
	export(g.memory, u.MemoryMiB, 1<<20)
	export(g.disk, u.DiskMiB, 1<<20)
}

// collectUsed exports the last sample.
func (g *agentGauges) collectUsed(ch chan<- prometheus.Metric, f agentStats) {
	if f.sample == nil {
		return
	}
	g.host.collect(ch, f.sample.Host)
	if total := f.sample.DiskTotalMiB; total > 0 {
		ch <- prometheus.MustNewConstMetric(g.hostDisk, prometheus.GaugeValue, float64(total)*(1<<20))
	}
	for _, p := range f.sample.Processes {
		if owner, running := f.owners[p.Ref]; running {
			g.process.collect(ch, p.Used, string(p.Ref.Job), strconv.Itoa(int(p.Ref.Executor)), owner)
		}
	}
}
