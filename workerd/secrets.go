//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

const (
	// secretsTimeout ends a launch before the leader's deadline, which would count against the job.
	secretsTimeout = model.MaxFetchMs * time.Millisecond / 2
	// secretsCallTimeout bounds the call to one master.
	secretsCallTimeout = 5 * time.Second
)

// fetchSecrets is the launch step that reads the values of the job's secrets from any master that can decrypt
// them. They are not in the launch request, which the journal may store. While no master can, the process stays
// LAUNCHING and shows why. After secretsTimeout it is LOST, which uses no retry.
func (l *launching) fetchSecrets(ctx context.Context) (err error) {
	if !l.request.Spec.NeedsDecryption() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, secretsTimeout)
	defer cancel()
	l.background.Go(func() { l.watchKill(ctx, l.ref, cancel) })
	for backoff := retry.New(time.Second, progressInterval); ; {
		addrs := slices.Clone(l.masters.List())
		//nolint:gosec // spreads the load
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		var cause error
		for _, addr := range addrs {
			l.secrets, err = l.secretsFrom(ctx, addr)
			if err == nil || errors.Is(err, model.ErrNotFound) || errors.Is(err, model.ErrRejected) {
				return err
			}
			if !rpc.FromService(cause) { // a master that is down must not hide the response of another
				cause = err
			}
		}
		text := model.TrimReason(fmt.Sprintf("waiting for a master to send its secrets: %v", cause))
		_ = l.do(ctx, func() { l.table.FetchProgress(l.ref, text) })
		if backoff.Wait(ctx) != nil {
			return fmt.Errorf("%s: %w", text, ctx.Err())
		}
	}
}

func (l *launching) secretsFrom(ctx context.Context, addr string) (map[string]model.Secret, error) {
	conn, err := rpc.Dial(addr, l.masterDial)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, secretsCallTimeout)
	defer cancel()
	return rpc.AccessClient(conn).ProcessSecrets(ctx, l.ref, l.request.Secret)
}

// decryptValues is the launch step that puts the clear text of encrypted values into a copy of the request. The table
// keeps the original, which the journal may store.
func (l *launching) decryptValues(context.Context) error {
	decrypted, complete := l.request.Spec.Decrypted(l.secrets)
	if !complete {
		return errors.New("the master has not decrypted all keys of the job; submit it again with the keys themselves")
	}
	l.request = new(*l.request)
	l.request.Spec.ProcessSpec = decrypted
	return nil
}

func (l *launching) placeSecrets(context.Context) error {
	return l.launcher.PlaceSecrets(l.request, l.user, l.secrets, &l.start)
}
