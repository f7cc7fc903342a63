package silence

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWithLimit_CountsOnlySilenceDuringAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := WithLimit(t.Context(), time.Minute)
		defer cancel()
		derived, cancelDerived := context.WithCancel(ctx)
		defer cancelDerived()
		time.Sleep(time.Hour) // a prompt
		defer Await(derived)()
		for range 10 { // a transfer
			time.Sleep(59 * time.Second)
			Heard(derived)
		}
		resume := Pause(derived)
		time.Sleep(time.Hour) // a slow pipe
		resume()
		began := time.Now()
		<-derived.Done()
		if took := time.Since(began); took != time.Minute || !errors.Is(derived.Err(), context.DeadlineExceeded) {
			t.Errorf("got %v after a silence of %s, want the deadline after a minute", derived.Err(), took)
		}
	})
}

func TestWithLimit_EndsWithItsParent(t *testing.T) {
	parent, cancelParent := context.WithCancel(t.Context())
	ctx, cancel := WithLimit(parent, time.Minute)
	defer cancel()
	cancelParent()
	<-ctx.Done()
	if !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("got %v, want %v", ctx.Err(), context.Canceled)
	}
}
