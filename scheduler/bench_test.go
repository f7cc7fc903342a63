package scheduler

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

// BenchmarkPlan measures one pass over 16-core workers.
//
//   - idle: 1,000 applications at their targets;
//   - one: as idle, plus one request for a 4-core executor;
//   - fill: 100 applications fill the cluster;
//   - waiting: 1,000 applications that fit on no worker.
func BenchmarkPlan(b *testing.B) {
	for _, n := range []int{100, 1000, 5000} {
		for _, sc := range []struct {
			name  string
			setup func(c *cluster)
		}{
			{"idle", func(c *cluster) { servedApps(c, 1000) }},
			{"one", func(c *cluster) {
				servedApps(c, 1000)
				c.app("new", 4, model.Profile{Cores: 4, MemoryMiB: 1024})
			}},
			{"fill", func(c *cluster) {
				for i := range 100 {
					c.app(fmt.Sprint("a", i), len(c.workers)*16/100, model.Profile{Cores: 2, MemoryMiB: 1024})
				}
			}},
			{"waiting", func(c *cluster) {
				for i := range 1000 {
					c.app(fmt.Sprint("a", i), 0, model.Profile{Cores: 17, MemoryMiB: 1024})
				}
			}},
		} {
			b.Run(fmt.Sprintf("%s/workers=%d", sc.name, n), func(b *testing.B) {
				c := newCluster()
				for i := range n {
					c.workers = append(c.workers, &model.Worker{
						ID: model.WorkerID(fmt.Sprintf("worker-%05d", i)), State: model.WorkerAlive,
						Offer: model.Offer{Cores: 16, MemoryMiB: 65536},
					})
				}
				sc.setup(c)
				b.ReportAllocs()
				placed := 0
				for b.Loop() {
					placed = len(Plan(c, Options{}))
				}
				b.ReportMetric(float64(placed), "placements/op")
			})
		}
	}
}

func servedApps(c *cluster, n int) {
	for i := range n {
		a := c.app(fmt.Sprint("served", i), 0, model.Profile{Cores: 1, MemoryMiB: 1024})
		a.Targets[0], a.Live[0] = 2, 2
	}
}

// BenchmarkWaiting measures a pass with 1,000 unplaceable applications, after one worker change and
// after a full read.
func BenchmarkWaiting(b *testing.B) {
	for _, n := range []int{100, 5000, 50_000} {
		for name, changes := range map[string]Changes{
			"event":  {Workers: []model.WorkerID{"worker-00007"}},
			"reread": {All: true},
		} {
			b.Run(fmt.Sprintf("%s/workers=%d", name, n), func(b *testing.B) {
				c := newCluster()
				for i := range n {
					c.workers = append(c.workers, &model.Worker{
						ID: model.WorkerID(fmt.Sprintf("worker-%05d", i)), State: model.WorkerAlive,
						Offer: model.Offer{Cores: 16, MemoryMiB: 65536},
					})
				}
				for i := range 1000 {
					c.app(fmt.Sprint("a", i), 0, model.Profile{Cores: 17, MemoryMiB: 1024})
				}
				ix := NewIndex()
				ix.Pass(c, Changes{}, Options{})
				b.ReportAllocs()
				before := cpuTime(b)
				for b.Loop() {
					ix.Pass(c, changes, Options{})
				}
				b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
			})
		}
	}
}

// BenchmarkTake measures one allocation and release, with mixed executor and worker sizes at 70%
// utilization.
func BenchmarkTake(b *testing.B) {
	for _, policy := range model.SelectionPolicies() {
		for _, n := range []int{100, 5000, 50_000} {
			b.Run(fmt.Sprintf("%s/workers=%d", policy, n), func(b *testing.B) {
				c := newChurn(policy, n)
				b.ReportAllocs()
				before := cpuTime(b)
				for b.Loop() {
					c.turn(b)
				}
				b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
			})
		}
	}
}

// churn keeps a pool at constant load by replacing executors.
type churn struct {
	pool   *Pool
	live   []churned // a ring, the oldest at next
	next   int
	shares []Share
}

type churned struct {
	share Share
	prof  model.Profile
}

func newChurn(policy model.SelectionPolicy, n int) *churn {
	c := &churn{pool: NewPool(policy)}
	total := 0
	for i := range n {
		size := 16 << (i % 3)
		total += size
		c.pool.Set(&model.Worker{
			ID: model.WorkerID(fmt.Sprintf("worker-%05d", i)), State: model.WorkerAlive,
			Offer: model.Offer{Cores: size, MemoryMiB: int64(size) * 4096},
		}, model.Usage{})
	}
	c.live = make([]churned, total*7/10/4)
	for range c.live {
		c.place()
	}
	return c
}

// place puts an executor of 1 to 8 cores, four on average, into the ring.
func (c *churn) place() bool {
	i := c.next
	prof := model.Profile{Cores: []int{1, 8, 2, 5, 4}[i%5], MemoryMiB: []int64{1024, 8192, 3000}[i%3]}
	c.shares = c.pool.Take(Demand{Profile: prof, CoresLeft: prof.Cores, Wanted: 1, SpreadOut: true}, c.shares[:0])
	if len(c.shares) != 1 {
		return false
	}
	c.live[i] = churned{c.shares[0], prof}
	c.next = (i + 1) % len(c.live)
	return true
}

// turn replaces the oldest executor.
func (c *churn) turn(b *testing.B) {
	e := &c.live[c.next]
	c.pool.Give(e.share, e.prof)
	if !c.place() {
		b.Fatal("executor did not fit")
	}
}

// cpuTime returns the process's CPU time, which is less sensitive to machine load than wall time.
func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkDrivers compares indexed and linear driver placement. "index" and "scan" search a
// cluster where one worker in 500 has capacity. "buckets" and "each" process 1,000 unplaceable
// drivers.
func BenchmarkDrivers(b *testing.B) {
	for _, n := range []int{100, 5000, 50_000} {
		c := newCluster()
		for i := range n {
			w := &model.Worker{
				ID: model.WorkerID(fmt.Sprintf("worker-%05d", i)), State: model.WorkerAlive,
				Offer: model.Offer{Cores: 16, MemoryMiB: 65536},
			}
			c.workers = append(c.workers, w)
			if i%500 != 50 {
				c.used[w.ID] = model.Usage{Cores: 15}
			}
		}
		prof := model.Profile{Cores: 2, MemoryMiB: 1024}
		p := NewPool(model.CoresFreeDesc)
		p.setAll(c.SchedulableWorkers)
		for name, find := range map[string]func(from int) (int32, bool){
			"index": func(from int) (int32, bool) { return p.firstFit(&prof, nil, from, nil, nil) },
			"scan": func(from int) (int32, bool) {
				for i := range p.ids {
					at := p.ids[(from+i)%len(p.ids)]
					if model.Fits(p.free(&p.slots[at]), prof.Cores, prof.MemoryMiB, nil) {
						return at, true
					}
				}
				return 0, false
			},
		} {
			b.Run(fmt.Sprintf("%s/workers=%d", name, n), func(b *testing.B) {
				from, before := 0, cpuTime(b)
				for b.Loop() {
					if _, ok := find(from); !ok {
						b.Fatal("no worker found")
					}
					from = (from + 7919) % n
				}
				b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
			})
		}
		for i := range 1000 {
			c.waiting = append(c.waiting, driver(fmt.Sprintf("driver-%04d", i), 17, 1024, nil))
		}
		large := model.Profile{Cores: 17, MemoryMiB: 1024}
		b.Run(fmt.Sprintf("each/workers=%d", n), func(b *testing.B) {
			before := cpuTime(b)
			for b.Loop() {
				for range c.waiting {
					if _, ok := p.firstFit(&large, nil, 0, nil, nil); ok {
						b.Fatal("oversized driver fits")
					}
				}
			}
			b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
		})
		b.Run(fmt.Sprintf("buckets/workers=%d", n), func(b *testing.B) {
			ix := NewIndex()
			ix.Pass(c, Changes{}, Options{})
			before := cpuTime(b)
			for b.Loop() {
				ix.Pass(c, Changes{Workers: []model.WorkerID{"worker-00007"}}, Options{})
			}
			b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
		})
	}
}
