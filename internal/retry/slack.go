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
type Slack struct{ extra time.Duration }

// Observe records how long a response took, or how long the caller waited in vain.
func (s *Slack) Observe(roundTrip time.Duration) {
	s.extra = min(maxSlack, max(s.extra*slackKeptTenths/10, slackFactor*(roundTrip-normalRoundTrip)))
}

// Extra returns the current slack.
func (s *Slack) Extra() time.Duration { return s.extra }
