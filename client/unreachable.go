package client

import (
	"errors"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// unreachableAfter is how long a call gets no response before Client.OnUnreachable reports it.
const unreachableAfter = 2 * time.Second

// OnUnreachable sets a function that is called, possibly concurrently, after each failed attempt of a call that has
// tried all masters for two seconds without a response. The call keeps retrying. Set it before the first call.
func (c *Client) OnUnreachable(report func()) { c.onUnreachable = report }

// outage tracks the consecutive attempts of one call that got no response.
type outage struct {
	since time.Time
	addrs []string
}

// record adds a failed attempt, and reports whether all masters now count as unreachable.
func (o *outage) record(addr string, err error, took time.Duration, masters int) bool {
	if rpc.FromService(err) || took >= WaitSlice { // a blocking query also times out at a healthy master
		*o = outage{}
		return false
	}
	if o.since.IsZero() {
		o.since = time.Now()
	}
	if !slices.Contains(o.addrs, addr) {
		o.addrs = append(o.addrs, addr)
	}
	return len(o.addrs) >= masters && time.Since(o.since) >= unreachableAfter
}

// Responded reports whether err contains a master's response, as opposed to a failure to reach any master.
func Responded(err error) bool { return rpc.FromService(err) || OutOfTime(err) }

// OutOfTime reports whether the caller's deadline has ended a call while the masters were responding.
func OutOfTime(err error) bool { return errors.As(err, &outOfTimeError{}) }

// outOfTimeError has only the text of the context's error, because the masters are not to blame. Like every call that
// has had no effect and may be repeated, it matches model.ErrUnavailable.
type outOfTimeError struct{ error }

func (e outOfTimeError) Unwrap() []error { return []error{e.error, model.ErrUnavailable} }
