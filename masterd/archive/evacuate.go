package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
)

const (
	// evacuationWait is how long Evacuate waits for the copy. It is shorter than one attempt of the client, so
	// that the operator sees an explanation and not a timeout.
	evacuationWait = 3 * time.Second
	// evacuationResultLifetime is how long the result of an evacuation waits for the client's next attempt.
	// A later attempt starts a new copy, because the leaving master may have received more logs.
	evacuationResultLifetime = time.Minute
)

var errNoRoom = errors.New("the leader's volume is too small for them; free space or transfer the leadership")

// evacuation is a copy of a leaving master's logs that runs in the background.
type evacuation struct {
	done chan struct{}
	err  error // valid once done is closed
}

// Evacuate copies the logs of a master that is about to be removed, and returns nil once this master has
// them all. It returns model.ErrUnavailable if that master does not respond, or if the copy takes more than a
// few seconds. The copy then continues, and the next call waits for it. A shared store needs no copy.
//
// Logs that are acknowledged after the copy has begun are on a majority, and so on a master that remains.
func (s *Service) Evacuate(ctx context.Context, leaving model.MasterID) error {
	if s.sharesStore() {
		return nil
	}
	e := s.startOrJoinEvacuation(leaving)
	var err error
	select {
	case <-e.done:
		s.evacuations.CompareAndDelete(leaving, e) // after a failure, the next call must start afresh
		err = e.err
	case <-time.After(evacuationWait):
		err = errors.New("the copy is still running; repeat the command to wait for it")
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		err = fmt.Errorf("copy the logs of master %s (stop it to remove it without them): %w", leaving, err)
	}
	return unavailable(err)
}

// startOrJoinEvacuation returns the evacuation of a master that an earlier call has started, or starts one.
func (s *Service) startOrJoinEvacuation(leaving model.MasterID) *evacuation {
	e := &evacuation{done: make(chan struct{})}
	if earlier, found := s.evacuations.LoadOrStore(leaving, e); found {
		return earlier.(*evacuation)
	}
	go s.runEvacuation(leaving, e)
	return e
}

// runEvacuation runs the copy, and leaves its result in e. It uses the Service's context, because the copy
// can take much longer than the request that has started it.
func (s *Service) runEvacuation(leaving model.MasterID, e *evacuation) {
	e.err = s.runPass(s.ctx, func(ctx context.Context, p *pass) error { return p.evacuate(ctx, leaving) })
	close(e.done)
	time.AfterFunc(evacuationResultLifetime, func() { s.evacuations.CompareAndDelete(leaving, e) })
}

// evacuate copies every object that the leaving master has and this one lacks and would keep. It fails if
// an object is unreadable or does not fit.
//
// Unlike a repair, it compares real listings of both stores and trusts no summary. A summary misses files
// that were added or deleted by hand, and a mistake here loses logs for good.
func (p *pass) evacuate(ctx context.Context, leaving model.MasterID) error {
	source, err := p.Peer(leaving)
	if err != nil {
		return err
	}
	names, err := source.ListObjects(ctx, "") // of all shards
	if err != nil {
		return err
	}
	namesByShard := map[string][]string{}
	for _, name := range names {
		if shard, ok := shardOfName(name); ok {
			namesByShard[shard] = append(namesByShard[shard], name)
		}
	}

	// Copy even the objects that this master has deleted before. If that was for lack of room, they will not
	// fit now either, and the evacuation must fail instead of skipping them.
	clear(p.newestDeleted)
	unreadable := unreadableObjects{}
	for _, shard := range newestShardsFirst(namesByShard) {
		if _, err := p.copyShard(ctx, source, shard, namesByShard[shard], unreadable); err != nil {
			return err
		}
	}
	if err := p.enforceLimitsIfCopied(ctx); err != nil {
		return err
	}
	if p.volumeTooSmall {
		return errNoRoom
	}
	return unreadable.err()
}
