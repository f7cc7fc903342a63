package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
)

const (
	// evacuationWait lets Evacuate explain itself within one attempt of the client.
	evacuationWait = 3 * time.Second
	// evacuationValidity is how long the result of an evacuation waits for the client's next attempt.
	evacuationValidity = time.Minute
)

var errNoRoom = errors.New("the leader's volume is too small for them; free space or transfer the leadership")

// evacuation copies the logs of a leaving master in the background.
type evacuation struct {
	done chan struct{}
	err  error // read after done
}

// Evacuate returns nil once this master has the logs of one that leaves. It returns model.ErrUnavailable if
// that master does not respond, or if the copy takes more than a few seconds. The copy then continues, and
// the next call waits for it.
//
// Logs that are acknowledged after the copy has begun are on a majority, and so on a master that remains.
func (s *Service) Evacuate(ctx context.Context, leaving model.MasterID) error {
	if s.shared() {
		return nil
	}
	e := &evacuation{done: make(chan struct{})}
	if running, found := s.evacuations.LoadOrStore(leaving, e); found {
		e = running.(*evacuation)
	} else {
		go s.runEvacuation(leaving, e) // it outlives the call
	}
	var err error
	select {
	case <-e.done:
		s.evacuations.CompareAndDelete(leaving, e)
		err = e.err
	case <-time.After(evacuationWait):
		err = errors.New("the copy is still running; repeat the command to wait for it")
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return unavailable(fmt.Errorf("copy the logs of master %s (stop it to remove it without them): %w", leaving, err))
	}
	return nil
}

func (s *Service) runEvacuation(leaving model.MasterID, e *evacuation) {
	e.err = s.inPass(s.ctx, func(ctx context.Context, p *pass) error { return p.evacuate(ctx, leaving) })
	close(e.done)
	time.AfterFunc(evacuationValidity, func() { s.evacuations.CompareAndDelete(leaving, e) })
}

// evacuate compares listings of both stores, because a summary misses what others have done to a store.
func (p *pass) evacuate(ctx context.Context, leaving model.MasterID) error {
	from, err := p.Peer(leaving)
	if err != nil {
		return err
	}
	names, err := from.ListObjects(ctx, "")
	if err != nil {
		return err
	}
	shards := map[string][]string{}
	for _, name := range names {
		if shard, ok := shardOfName(name); ok {
			shards[shard] = append(shards[shard], name)
		}
	}
	clear(p.evicted) // some may have been evicted for lack of room, which must fail the evacuation
	failed := map[object]error{}
	for _, shard := range newestFirst(shards) {
		if _, err := p.copyShard(ctx, from, shard, shards[shard], failed); err != nil {
			return err
		}
	}
	if err := p.trimAfterCopies(ctx, 0); err != nil {
		return err
	}
	if p.full {
		return errNoRoom
	}
	return anyError(failed)
}
