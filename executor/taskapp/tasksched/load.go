package tasksched

import (
	"context"

	"github.com/hearthd/hearth/model"
)

// Load is the application's demand and capacity.
type Load struct {
	Waiting   int // tasks waiting for a slot
	Running   int // tasks occupying a slot
	Executors []ExecutorInfo
}

// Load returns the current load. It fails if ctx is done or the scheduler has stopped.
func (s *Scheduler) Load(ctx context.Context) (Load, error) {
	var out Load
	err := s.call(ctx, func(l *loop) { out = Load{Waiting: l.queued(), Executors: l.executorInfos()} })
	for _, e := range out.Executors {
		out.Running += min(e.Running, e.Slots)
		out.Waiting += max(0, e.Running-e.Slots) // prefetched
	}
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
