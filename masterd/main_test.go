package masterd

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/leaktest"
)

// Timings that these tests expect of the master's components.
const (
	firstTokenInterval = time.Minute
	promiseExpiry      = 30 * time.Second
	syncInterval       = time.Second
	transferTimeout    = 5 * time.Second
	handOverInterval   = 4 * time.Second
	quarantineFirst    = time.Minute
	excludeAfterLoss   = 2 * time.Second
	resendInterval     = model.PlacedResendMs * time.Millisecond
)

func TestMain(m *testing.M) {
	var known []goleak.Option
	for _, f := range unfinishedTransfer {
		known = append(known, goleak.IgnoreTopFunction(f))
	}
	leaktest.Main(m, known...)
}
