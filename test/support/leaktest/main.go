package leaktest

import (
	"time"

	"go.uber.org/goleak"
)

// settleLimit is how long goroutines may take to exit after the tests.
const settleLimit = 10 * time.Second

// Main runs the tests and exits. It fails if goroutines not matched by known are still running
// after settleLimit.
func Main(m goleak.TestingM, known ...goleak.Option) {
	goleak.VerifyTestMain(settled{m: m, known: known}, known...)
}

// settled wraps the tests to wait for goroutines after the run.
type settled struct {
	m     goleak.TestingM
	known []goleak.Option
}

// Run implements goleak.TestingM.
func (s settled) Run() int {
	code := s.m.Run()
	if code != 0 {
		return code
	}
	deadline := time.After(settleLimit)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for goleak.Find(s.known...) != nil {
		select {
		case <-tick.C:
		case <-deadline:
			return code
		}
	}
	return code
}
