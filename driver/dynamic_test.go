package driver

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

func TestDynamic_ScalesUpAndDown(t *testing.T) {
	release := make(chan struct{})
	var s *sdk
	var mu sync.Mutex
	var targets []int
	s = newSDK(t, func(p *Program) {
		p.ExecutorCores = 1
		p.Dynamic = &Dynamic{Max: 3, BacklogTimeout: 50 * time.Millisecond, IdleTimeout: 200 * time.Millisecond}
		fn := Register(p, "wait", func(ctx context.Context, _ int) (model.ExecutorID, error) {
			select {
			case <-release:
			case <-ctx.Done():
			}
			return Executor(ctx).ID, ctx.Err()
		})
		p.Run(func(ctx context.Context, app *App) error {
			if err := app.SetExecutors(ctx, 5); !errors.Is(err, model.ErrConflict) {
				t.Errorf("SetExecutors: got %v, want ErrConflict", err)
			}
			go func() {
				eventuallySDK(t, "three executors", func() bool { return len(app.Executors(ctx)) == 3 })
				close(release)
			}()
			if _, err := Map(ctx, app, fn, make([]int, 6)); err != nil {
				return err
			}
			eventuallySDK(t, "kill requests for all executors", func() bool {
				return locked(s.cluster, func() int { return len(s.killed) }) == 3
			})
			for id := range model.ExecutorID(3) {
				s.lose(id)
			}
			eventuallySDK(t, "none is left", func() bool { return len(app.Executors(ctx)) == 0 })
			return nil
		})
	})
	s.grant = func(n int) {
		mu.Lock()
		defer mu.Unlock()
		was := 0
		if len(targets) > 0 {
			was = targets[len(targets)-1]
		}
		targets = append(targets, n)
		for ; was < n; was++ {
			s.start(model.ExecutorID(was), 1)
		}
	}
	if code := s.run(t.Context(), nil); code != CodeOK {
		t.Fatalf("code %d\n%s", code, &s.stderr)
	}
	mu.Lock()
	defer mu.Unlock()
	if spec := s.specs[0]; spec.Executors != 0 {
		t.Errorf("registered for %d executors, want none at first", spec.Executors)
	}
	// Intermediate targets while scaling down depend on timing.
	if len(targets) < 3 || targets[0] != 1 || targets[1] != 3 || slices.Max(targets) != 3 || targets[len(targets)-1] != 0 {
		t.Errorf("targets %v, want 1 and 3 at first, 3 at most and 0 in the end", targets)
	}
}

func TestDynamic_ScalesPerProfile(t *testing.T) {
	s := newSDK(t, func(p *Program) {
		where := registerWhere(p)
		p.ExecutorCores = 1
		p.Dynamic = &Dynamic{Max: 4, BacklogTimeout: 50 * time.Millisecond}
		p.Run(func(ctx context.Context, app *App) error {
			big, err := app.NewProfile(ctx, ProfileSpec{Cores: 2})
			if err != nil {
				return err
			}
			if err := big.SetExecutors(ctx, 1); !errors.Is(err, model.ErrConflict) {
				t.Errorf("SetExecutors: got %v, want ErrConflict", err)
			}
			if _, err := Call(ctx, app, where, false, WithProfile(big)); err != nil {
				return err
			}
			return nil
		})
	})
	s.cluster.mu.Lock()
	s.sized = func(profile, n int) {
		if profile == 1 && n == 1 {
			s.startSized(1, 2, 1)
		}
	}
	s.cluster.mu.Unlock()
	if code := s.run(t.Context(), nil); code != CodeOK {
		t.Fatalf("exit code %d\n%s", code, &s.stderr)
	}
	if got := locked(s.cluster, func() int { return s.targets[0] }); got != 0 {
		t.Errorf("default profile target is %d, want 0", got)
	}
}

func TestProgram_ScalesOnDemandUntilSetExecutors(t *testing.T) {
	var s *sdk
	s = newSDK(t, func(p *Program) {
		fn := Register(p, "double", double)
		p.Run(func(ctx context.Context, app *App) error {
			ctx, cancel := context.WithCancel(ctx)
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			target := func(profile int) int { return locked(s.cluster, func() int { return s.targets[profile] }) }
			wg.Go(func() { _, _ = Map(ctx, app, fn, make([]int, 3)) })
			eventuallySDK(t, "one executor per call", func() bool { return target(0) == 3 })
			if err := app.SetExecutors(ctx, 7); err != nil {
				return err
			}
			other, err := app.NewProfile(ctx, ProfileSpec{CoresPerTask: 2})
			if err != nil {
				return err
			}
			for n := 1; n <= 3; n++ { // each round takes a step of the allocator
				wg.Go(func() { _, _ = Call(ctx, app, fn, 0) })
				wg.Go(func() { _, _ = Call(ctx, app, fn, 0, WithProfile(other)) })
				eventuallySDK(t, "the other profile scales", func() bool { return target(1) == n })
			}
			if got := target(0); got != 7 {
				t.Errorf("got a target of %d after SetExecutors, want 7", got)
			}
			return nil
		})
	})
	if code := s.run(t.Context(), nil); code != CodeOK {
		t.Fatalf("exit code %d\n%s", code, &s.stderr)
	}
}
