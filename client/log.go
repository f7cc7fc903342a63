package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// maxLogRefusals limits consecutive ErrUnavailable responses to ReadLog. They indicate that the
// worker is down, so trying other masters does not help.
const maxLogRefusals = 5

// ReadLog streams an executor's output to w, in order, and marks gaps. If a master fails, it
// resumes through another. It returns at the end of the log (with req.Follow, when the executor
// terminates) or when w returns an error. w may block for any time.
func (c *Client) ReadLog(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error {
	what := fmt.Sprintf("read %s of %s", req.Stream, req.Ref)
	t := attemptHistory{what: what, readOnly: true}
	t.expectResponse(c.responded.Load())
	defer silence.Await(ctx)()
	refusals := 0
	from, asked := c.reader, false
	for {
		addr := from.Next()
		got := false
		var werr error
		err := c.readLogOnce(ctx, addr, req, func(chunk api.LogChunk) error {
			got = true
			req.Offset = chunk.Offset + int64(len(chunk.Data))
			defer silence.Pause(ctx)()
			werr = w(chunk)
			t.last = nil // the earlier attempts no longer explain a failure
			t.expectResponse(true)
			return werr
		})
		switch {
		case werr != nil:
			return werr
		case err == nil:
			from.Reached(addr)
			return nil
		case errors.Is(err, model.ErrNotFound) && !asked && c.leaderKnows(ctx, string(req.Ref.Job)):
			from, asked = c.leader, true // the replica lags
			continue
		case classify(err) == permanent:
			from.Reached(addr)
			return t.finalError(err)
		}
		t.record(err, classify(err))
		if got {
			refusals = 0
		}
		if rpc.FromService(err) && errors.Is(err, model.ErrUnavailable) && !errors.Is(err, model.ErrOverloaded) {
			refusals++
			if refusals >= maxLogRefusals {
				return t.finalError(err)
			}
		}
		from.Failed(addr, err)
		if werr := from.Wait(ctx); werr != nil {
			return t.contextError(werr)
		}
	}
}

func (c *Client) readLogOnce(
	ctx context.Context, addr string, req api.LogRequest, send func(api.LogChunk) error,
) error {
	conn, err := c.conn(addr)
	if err != nil {
		return err
	}
	return rpc.ClusterClient(conn).ReadLog(ctx, req, send)
}
