package tlsconf

import (
	"context"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
)

// WatchInterval is how often Watch polls the files for changes.
const WatchInterval = 5 * time.Second

// expiryWarnings returns the remaining fractions of a certificate's lifetime at which to warn.
func expiryWarnings() []float64 { return []float64{0.20, 0.10, 0.05, 0} }

// Watch reloads the files when they change and warns before the local certificate expires. It
// blocks until ctx is done, even for a nil Source. A reload can fail while the files are being
// replaced one by one; Watch logs the error once and retries at the next poll.
func (s *Source) Watch(ctx context.Context, log hclog.Logger) {
	if s == nil {
		<-ctx.Done()
		return
	}
	w := watcher{source: s, log: log, left: math.Inf(1)}
	tick := time.NewTicker(WatchInterval)
	defer tick.Stop()
	for {
		w.check()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// watcher remembers what Watch has logged, to avoid repeats.
type watcher struct {
	source  *Source
	log     hclog.Logger
	lastErr string
	until   time.Time // expiry of the certificate being tracked
	left    float64   // last warning threshold crossed
}

func (w *watcher) check() {
	if stampOf(w.source.files) != w.source.state.Load().stamp {
		w.reload()
	}
	w.warn(w.source.now())
}

func (w *watcher) reload() {
	if err := w.source.Reload(); err != nil {
		if text := err.Error(); text != w.lastErr {
			w.lastErr = text
			w.log.Error("failed to reload TLS files; keeping the previous ones", "err", err)
		}
		return
	}
	w.lastErr = ""
	_, until := w.source.Validity()
	w.log.Info("reloaded TLS files", "certificate", w.source.Identity().String(), "valid_until", formatTime(until))
}

// warn logs once for each expiry threshold crossed.
func (w *watcher) warn(now time.Time) {
	from, until := w.source.Validity()
	if until.IsZero() {
		return
	}
	if !until.Equal(w.until) {
		w.until, w.left = until, math.Inf(1)
	}
	left := float64(until.Sub(now)) / float64(until.Sub(from))
	passed := math.Inf(1)
	for _, part := range expiryWarnings() {
		if left <= part {
			passed = part
		}
	}
	if passed >= w.left {
		return
	}
	w.left = passed
	if left <= 0 {
		w.log.Error("TLS certificate has expired; new connections will fail until it is renewed",
			"certificate", w.source.Identity().String(), "expired", formatTime(until))
		return
	}
	w.log.Warn("TLS certificate expires soon; renew it", "certificate", w.source.Identity().String(),
		"valid_until", formatTime(until), "left", until.Sub(now).Round(time.Second).String())
}
