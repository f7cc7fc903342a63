package driver

import (
	"context"
	"errors"
	"testing"
)

// The end of the feeding was taken for the end of the arguments, also when the context
// had caused it. Which of the two was seen first was chance, hence the rounds.
func TestACancelledStreamNeverEndsAsIfItWereComplete(t *testing.T) {
	ran(t, []int{2}, func(p *Program) func(context.Context, *App) error {
		fn := Register(p, "double", double)
		return func(ctx context.Context, app *App) error {
			for round := range 100 {
				ctx, cancel := context.WithCancel(ctx)
				left := make(chan struct{})
				args := func(yield func(int) bool) {
					defer close(left)
					yield(1)
					<-ctx.Done()
				}
				var last error
				for _, r := range Stream(ctx, app, fn, args) {
					cancel()
					<-left
					last = r.Err
				}
				cancel()
				if !errors.Is(last, context.Canceled) {
					t.Errorf("round %d: the last reply has %v, want the cancellation", round, last)
					break
				}
			}
			return nil
		}
	})
}
