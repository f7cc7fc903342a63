package model

import "testing"

func TestWanted_TargetsAndCompletions(t *testing.T) {
	t.Parallel()
	app := func(target, completions, completed int) *Job {
		return &Job{
			State: JobWaiting, Completed: completed,
			Spec:    JobSpec{Kind: KindBatch, Completions: completions},
			Targets: map[int]int{ProfileDefault: target},
		}
	}
	ended := app(5, 0, 0)
	ended.State = JobKilled
	stopping := func(policy DisconnectPolicy, target, gang, live, n int) *Job {
		a := app(target, 0, 0)
		a.Spec.Disconnect, a.Spec.MinExecutors, a.Live, a.Stopping = policy, gang, map[int]int{0: live}, n
		return a
	}
	for _, tc := range []struct {
		name    string
		app     *Job
		profile int
		want    int
	}{
		{"fixed target", app(5, 0, 0), 0, 5},
		{"unlimited target", app(TargetUnlimited, 0, 0), 0, MaxExecutors},
		{"capped by remaining completions", app(5, 10, 7), 0, 3},
		{"target below remaining completions", app(2, 10, 7), 0, 2},
		{"unlimited target capped by completions", app(TargetUnlimited, 4, 1), 0, 3},
		{"completions reached", app(5, 10, 10), 0, 0},
		{"completions exceeded", app(5, 10, 12), 0, 0},
		{"profile without target", app(5, 0, 0), 7, 0},
		{"terminated application", ended, 0, 0},
		{"stopping executors are replaced", stopping(DisconnectKeep, 3, 0, 1, 2), 0, 3},
		{"stopping singletons keep their place", stopping(DisconnectSingleton, 3, 0, 0, 2), 0, 1},
		{"more stopping singletons than the target", stopping(DisconnectSingleton, 1, 0, 0, 2), 0, 0},
		{"unlimited singletons", stopping(DisconnectSingleton, TargetUnlimited, 0, 0, 2), 0, MaxExecutors},
		{"a singleton gang waits for its last member", stopping(DisconnectSingleton, 4, 4, 1, 1), 0, 1},
		{"a singleton gang that fits", stopping(DisconnectSingleton, 4, 3, 0, 1), 0, 3},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if got := Wanted(tc.app, tc.profile); got != tc.want {
				t.Errorf("Wanted = %d, want %d", got, tc.want)
			}
		})
	}
}
