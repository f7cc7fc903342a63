//go:build e2e

package e2e

import (
	"context"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/wire"
)

// HoldDriverSession sends driver heartbeats for an application that a test has registered without a driver. The
// leader would otherwise fail it after the driver timeout. Call release before closing cl.
func HoldDriverSession(t testing.TB, cl *client.Client, app api.SubmitJobResponse) (release func()) {
	t.Helper()
	session, err := cl.OpenDriver(client.DriverConfig{App: app.Job, Token: app.Token, Handler: idleDriver{}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := session.Run(ctx); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// idleDriver ignores the events of its application.
type idleDriver struct{}

func (idleDriver) ExecutorChanged(wire.DriverExecutor) {}
func (idleDriver) Ended(wire.DriverEnded)              {}
