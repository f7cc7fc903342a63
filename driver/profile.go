package driver

import (
	"context"
	"fmt"
	"maps"

	"github.com/hearthd/hearth/model"
)

// ProfileSpec describes an executor size, like Spark's ResourceProfile.
type ProfileSpec struct {
	// Cores and MemoryMiB are per executor. Zero inherits the Program's value. If that
	// has no ExecutorCores either, an executor runs one call at a time.
	Cores     int
	MemoryMiB int64
	// Resources are named resources per executor, such as {"gpu": 1}. Program.Resources are not
	// inherited.
	Resources map[string]int
	// CoresPerTask is the number of cores each call occupies. Zero inherits the Program's value.
	CoresPerTask int
}

// Profile is an additional executor size, created by App.NewProfile and selected with WithProfile.
// It is safe for concurrent use.
type Profile struct {
	app    *App
	number int
	spec   ProfileSpec
}

// Number returns the profile's number as shown by the cluster, starting at 1. A nil Profile is the
// default profile, number 0.
func (p *Profile) Number() int {
	if p == nil {
		return model.ProfileDefault
	}
	return p.number
}

// WithProfile runs calls only on executors of profile p; nil selects the default profile. Calls
// wait while the profile has no executors, and the driver logs a warning after 10 seconds.
func WithProfile(p *Profile) Option { return func(o *callOptions) { o.profile = p } }

// NewProfile registers a profile for the lifetime of the application and blocks until the cluster
// commits it. An identical spec returns the same Profile. The profile scales with its calls, unless
// Program.Executors is set; then it gets no executors until SetExecutors is called. The error wraps
// model.ErrInvalid for an invalid spec.
func (a *App) NewProfile(ctx context.Context, spec ProfileSpec) (*Profile, error) {
	spec.Resources = maps.Clone(spec.Resources)
	if spec.CoresPerTask == 0 {
		spec.CoresPerTask = a.drv.cfg.CoresPerTask
	}
	if spec.Cores == 0 && a.program.ExecutorCores == 0 {
		spec.Cores = spec.CoresPerTask
	}
	cores := spec.Cores
	if cores == 0 {
		cores = a.drv.cfg.Spec.Profile.Cores
	}
	if spec.CoresPerTask < 0 || cores > 0 && spec.CoresPerTask > cores {
		return nil, fmt.Errorf("new profile: %w: CoresPerTask is %d but executors have %d cores", model.ErrInvalid, spec.CoresPerTask, cores)
	}
	a.profileMu.Lock()
	defer a.profileMu.Unlock()
	for _, p := range a.profiles {
		if p.spec.equal(spec) {
			return p, nil
		}
	}
	a.lastProfile++ // never reuse a number: a failed request may have been committed
	p := &Profile{app: a, number: a.lastProfile, spec: spec}
	size := model.Profile{Cores: spec.Cores, MemoryMiB: spec.MemoryMiB, Resources: spec.Resources}
	if err := a.drv.RequestExecutors(ctx, ExecutorRequest{Profiles: map[int]model.Profile{p.number: size}}); err != nil {
		return nil, fmt.Errorf("new profile: %w", err)
	}
	if err := a.drv.sched.SetCores(ctx, p.number, cores, spec.CoresPerTask); err != nil {
		return nil, fmt.Errorf("new profile: %w", err)
	}
	a.profiles = append(a.profiles, p)
	return p, nil
}

// SetExecutors is App.SetExecutors for this profile.
func (p *Profile) SetExecutors(ctx context.Context, n int) error {
	if p.app.program.Dynamic != nil {
		return fmt.Errorf("set executors of profile %d: %w: not allowed with Program.Dynamic", p.number, model.ErrConflict)
	}
	return p.app.drv.setTarget(ctx, p.number, n)
}

func (s ProfileSpec) equal(t ProfileSpec) bool {
	return s.Cores == t.Cores && s.MemoryMiB == t.MemoryMiB && s.CoresPerTask == t.CoresPerTask && maps.Equal(s.Resources, t.Resources)
}
