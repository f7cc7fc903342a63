package retry

import "time"

// Parameters of Slack.
const (
	normalRoundTrip = time.Second // covers an election and a few retransmissions
	slackFactor     = 8
	maxSlack        = 30 * time.Second
	slackKeptTenths = 9 // with each fast response
)

// Slack is the time to add to a timeout because the peer has recently been slow. Clients that give
// up on an overloaded server and reconnect keep it overloaded. The zero value has no slack. It is
// not safe for concurrent use.
type Slack struct {
	extra      time.Duration
	unanswered time.Duration // spent in handshakes that timed out since the last response
}

// Observe records how long a response took.
func (s *Slack) Observe(roundTrip time.Duration) {
	s.unanswered = 0
	s.extra = min(maxSlack, max(s.extra*slackKeptTenths/10, slackFactor*(roundTrip-normalRoundTrip)))
}

// Extra returns the current slack.
func (s *Slack) Extra() time.Duration { return s.extra }

// TimedOut records a handshake that got no response. That adds no slack, because the peer may be
// hung or unreachable rather than slow.
func (s *Slack) TimedOut(waited time.Duration) { s.unanswered += waited }

// Handshake returns the timeout for the next handshake, from usual to 30 s more. It is half of the
// slack and the time already lost to timeouts. A slow peer thus gets enough time eventually, and
// one more lost handshake does not multiply the length of an outage.
func (s *Slack) Handshake(usual time.Duration) time.Duration {
	return min(usual+maxSlack, max(usual, (s.extra+s.unanswered)/2))
}
