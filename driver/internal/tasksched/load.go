package tasksched

import (
	"context"

	"github.com/hearthd/hearth/model"
)

// Load is the demand and capacity of one profile.
type Load struct {
	Waiting   int // tasks waiting for a slot
	Running   int // tasks occupying a slot
	Slots     int // expected slots per executor; 0 if unknown
	Executors []ExecutorInfo
}

// Loads returns the load of the default profile and of every profile that has had a task.
func (s *Scheduler) Loads(ctx context.Context) (map[int]*Load, error) {
	out := make(map[int]*Load)
	err := s.call(ctx, func(l *loop) {
		for _, pq := range l.queues {
			if pq.used || pq.profile == model.ProfileDefault {
				out[pq.profile] = &Load{Waiting: pq.waiting(), Slots: pq.slots}
			}
		}
		for _, e := range l.executorInfos() {
			of := out[e.Profile]
			if of == nil {
				continue
			}
			of.Executors = append(of.Executors, e)
			of.Running += min(e.Running, e.Slots)
			of.Waiting += max(0, e.Running-e.Slots) // prefetched
		}
	})
	return out, err
}

// Retire stops assigning tasks to those of the given executors that are idle. Executors that hold a
// task are returned as busy and stay in service.
func (s *Scheduler) Retire(ctx context.Context, ids []model.ExecutorID) (retired, busy []model.ExecutorID) {
	if len(ids) == 0 {
		return nil, nil
	}
	_ = s.call(ctx, func(l *loop) { // fails only during shutdown
		for _, id := range ids {
			switch ex := l.executors[id]; {
			case ex == nil:
			case !ex.retired && ex.count > 0:
				busy = append(busy, id)
			default:
				ex.retired = true
				retired = append(retired, id)
			}
		}
	})
	return retired, busy
}

// RecordTargets records the executor targets that the cluster has committed, by profile. They only
// affect warnings.
func (s *Scheduler) RecordTargets(ctx context.Context, totals map[int]int) error {
	return s.call(ctx, func(l *loop) {
		for profile, n := range totals {
			l.queueFor(profile).target = n
		}
	})
}

// SetCores sets a profile's cores per executor and per task. Call it before requesting its executors.
func (s *Scheduler) SetCores(ctx context.Context, profile, perExecutor, perTask int) error {
	return s.call(ctx, func(l *loop) {
		pq := l.queueFor(profile)
		pq.taskCores, pq.slots = perTask, perExecutor/perTask
	})
}
