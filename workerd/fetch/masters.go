//go:build linux

package fetch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Masters is the source of one process's uploaded artifacts.
type Masters struct {
	Addrs func() []string // gRPC addresses
	Dial  rpc.DialConfig
	// Ref and Secret authorize the download.
	Ref    model.ExecutorRef
	Secret model.Secret
}

// fromMasters downloads an uploaded file from any master. It retries while masters are unavailable,
// until a majority refuses the request or lacks the file.
func (d *download) fromMasters(ctx context.Context) error {
	for backoff := retry.New(backoffFirst, backoffMax); ; {
		addrs := slices.Clone(d.artifact.masters.Addrs())
		//nolint:gosec // spreads the load
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		var refusals []error
		for _, addr := range addrs {
			err := d.fromMaster(ctx, addr)
			_, retryable := errors.AsType[retryableError](err)
			switch {
			case !retryable: // success, or an error that no other master would avoid
				return err
			case errors.Is(err, model.ErrNotFound):
				gone := fmt.Errorf("%w: the masters no longer have the uploaded file; submit again", model.ErrNotFound)
				refusals = append(refusals, gone)
			case errors.Is(err, model.ErrRejected):
				refusals = append(refusals, err)
			}
			d.cache.log.Debug("failed to download uploaded file", "master", addr, "err", err)
		}
		if len(refusals) > len(addrs)/2 {
			return refusals[0]
		}
		if backoff.Wait(ctx) != nil {
			return context.Cause(ctx)
		}
	}
}

// fromMaster downloads an uploaded file from one master, from the beginning, and verifies its digest. It uses a
// connection of its own, so that the transfer cannot delay heartbeats.
func (d *download) fromMaster(ctx context.Context, addr string) error {
	m := d.artifact.masters
	conn, err := rpc.Dial(addr, m.Dial)
	if err != nil {
		return retryableError{err}
	}
	defer func() { _ = conn.Close() }()
	f, err := rpc.UploadClient(conn).Download(ctx, m.Ref, m.Secret, d.artifact.SHA256)
	if err != nil {
		return retryableError{err}
	}
	defer f.Close()
	if err := errors.Join(d.restart(), d.cache.expect(d.transfer, f.Size)); err != nil {
		return err
	}
	if err := d.readFrom(f, func() {}); err != nil {
		return err
	}
	return d.checkDigest()
}
