package gossip

import (
	"net"
	"strconv"

	"github.com/hashicorp/serf/serf"
)

// Role is a member's type.
type Role string

// The roles of members.
const (
	RoleMaster Role = "master"
	RoleWorker Role = "worker"
)

// Status is a member's state according to Serf.
type Status string

// Member states.
const (
	StatusAlive   Status = "alive"
	StatusLeaving Status = "leaving"
	StatusLeft    Status = "left"
	StatusFailed  Status = "failed"
	StatusUnknown Status = "unknown"
)

// Down reports whether the member has failed or left. Failure detection must treat both alike: Serf
// can apply the leave of a member's previous process to the current one, whose crash then appears as
// a leave.
func (s Status) Down() bool { return s == StatusFailed || s == StatusLeft }

// Member is one participant as this node sees it.
type Member struct {
	// ID is stable across address changes.
	ID string
	// Role is Tags.Role.
	Role Role
	// Addr is the gossiped IP address. Behind NAT it may be unreachable.
	Addr string
	// SerfAddr is the "host:port" on which it gossips; the host is a name if it advertises one.
	SerfAddr string
	// Tags are self-reported and not authenticated.
	Tags   Tags
	Status Status
}

// Host returns the host of SerfAddr.
func (m Member) Host() string {
	host, _, _ := net.SplitHostPort(m.SerfAddr) // member builds it with JoinHostPort
	return host
}

// EventKind says what happened to a member.
type EventKind string

// The kinds of events.
const (
	// MemberJoin means that a member joined or recovered.
	MemberJoin EventKind = "join"
	// MemberFailed means that a member stopped responding to probes.
	MemberFailed EventKind = "failed"
	// MemberLeft means that a member left gracefully or was removed by an operator.
	MemberLeft EventKind = "left"
	// MemberUpdated: a member's tags or address changed.
	MemberUpdated EventKind = "updated"
	// MemberReaped: a failed or left member was forgotten.
	MemberReaped EventKind = "reaped"
)

// Event is the latest change of a member. Unread events are coalesced, so treat every kind except
// MemberReaped as the member's current state.
type Event struct {
	Kind   EventKind
	Member Member
}

// eventKind translates serf's kind; false means that the event is not about members.
func eventKind(t serf.EventType) (EventKind, bool) {
	switch t {
	case serf.EventMemberJoin:
		return MemberJoin, true
	case serf.EventMemberFailed:
		return MemberFailed, true
	case serf.EventMemberLeave:
		return MemberLeft, true
	case serf.EventMemberUpdate:
		return MemberUpdated, true
	case serf.EventMemberReap:
		return MemberReaped, true
	default:
		return "", false
	}
}

func status(s serf.MemberStatus) Status {
	switch s {
	case serf.StatusAlive:
		return StatusAlive
	case serf.StatusLeaving:
		return StatusLeaving
	case serf.StatusLeft:
		return StatusLeft
	case serf.StatusFailed:
		return StatusFailed
	default:
		return StatusUnknown
	}
}

// member converts a Serf member. It fails if the tags are invalid.
func member(m serf.Member) (Member, error) {
	tags, err := decodeTags(m.Name, m.Tags)
	if err != nil {
		return Member{}, err
	}
	host := nameOf(tags)
	if host == "" {
		host = m.Addr.String()
	}
	return Member{
		ID:       m.Name,
		Role:     tags.Role,
		Addr:     m.Addr.String(),
		SerfAddr: net.JoinHostPort(host, strconv.Itoa(int(m.Port))),
		Tags:     tags,
		Status:   status(m.Status),
	}, nil
}
