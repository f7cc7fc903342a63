package driver

import (
	"context"
	"time"

	"github.com/hearthd/hearth/driver/internal/dynalloc"
)

// Dynamic configures dynamic allocation, which scales the number of executors with the load as
// Spark's ExecutorAllocationManager does.
//
// Once calls have been queued for BacklogTimeout, the driver requests one more executor, then two,
// four and so on every SustainedTimeout, up to what the calls need. The cluster may grant fewer. An
// executor that is idle for IdleTimeout is killed. Each profile scales independently; an additional
// profile starts scaling with its first call.
type Dynamic struct {
	// Min and Max bound the number of executors requested; Max 0 means unlimited. Initial is the
	// first request and defaults to Min.
	Min, Max, Initial int
	// Immediate requests what the calls need as soon as they are queued. BacklogTimeout and
	// SustainedTimeout then do not apply.
	Immediate bool
	// BacklogTimeout defaults to DefaultBacklogTimeout, SustainedTimeout to BacklogTimeout and
	// IdleTimeout to DefaultIdleTimeout.
	BacklogTimeout   time.Duration
	SustainedTimeout time.Duration
	IdleTimeout      time.Duration
	// Keep, if set, reports whether an idle executor must be kept, for example because it holds
	// cached data. It must not block.
	Keep func(ExecutorInfo) bool
}

// Defaults for Dynamic. They match Spark's.
const (
	DefaultBacklogTimeout = dynalloc.DefaultBacklogTimeout
	DefaultIdleTimeout    = dynalloc.DefaultIdleTimeout
)

// OnDemand returns the policy of hearth run, which is also a Program's default. It requests the
// executors that the tasks need immediately and releases those that have been idle for 3 seconds.
func OnDemand() *Dynamic {
	return &Dynamic{Initial: 1, Immediate: true, IdleTimeout: 3 * time.Second}
}

// newAllocation returns the manager for Config.Dynamic.
func (d *Driver) newAllocation() *dynalloc.Manager {
	return &dynalloc.Manager{
		Config: dynalloc.Config(*d.cfg.Dynamic), Slots: d.cfg.Spec.Profile.Cores / d.cfg.CoresPerTask, Gang: d.cfg.Spec.MinExecutors,
		App: d.App, Scheduler: d.sched, Killer: d.cfg.Client, Logger: d.log,
		SetTarget: func(ctx context.Context, profile, n int) error {
			return d.request(ctx, ExecutorRequest{Totals: map[int]int{profile: n}})
		},
	}
}
