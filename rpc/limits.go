package rpc

import "time"

// Size limits. Client and server values are defined together because they must be compatible.
const (
	// MaxMessageBytes is the largest message a server accepts. It exceeds wire.MaxTaskBytes and
	// model.MaxSpecBytes.
	MaxMessageBytes = 4<<20 + 64<<10
	// MaxResponseBytes is the largest message a client accepts. Views of a large cluster are much
	// bigger than any request.
	MaxResponseBytes = 64 << 20
	// MaxHeaderBytes bounds the headers of one call.
	MaxHeaderBytes = 16 << 10
	// MaxStreamsPerConn limits concurrent calls per connection; the sender queues the rest. A
	// standby forwards all its clients' calls over one connection.
	MaxStreamsPerConn = 4096
	// MaxErrorBytes is the length at which error messages are truncated.
	MaxErrorBytes = 4 << 10
	// MaxConfirm is the number of executors that a driver should confirm in one message at most.
	MaxConfirm = 1024
	// batchBytes is the target size of a batch of tasks, results or launch requests.
	batchBytes = 1 << 20
)

// Limits on peers. The costs estimate the memory that gRPC and the handlers need, in bytes.
const (
	// maxAnonymousConns and maxAnonymousBytes let 5,000 workers shake hands at the same time.
	maxAnonymousConns = 8192
	maxAnonymousBytes = 64 << 20
	anonymousConnCost = 32 << 10 // after the TLS handshake
	anonymousCallCost = 8 << 10
	// anonymousTimeout is how long a TLS connection may stay open without an authorized call.
	anonymousTimeout = time.Minute
	// maxRequestBytes is shared by the calls in flight of all users but operators.
	maxRequestBytes = 512 << 20
	callCost        = 32 << 10
	// maxArriving requests, each of up to MaxMessageBytes, are read at a time. Others wait for arrivalWait.
	maxArriving = 64
	arrivalWait = 5 * time.Second
	// maxUserSessions is shared by the driver sessions of users. Each can buffer MaxMessageBytes.
	maxUserSessions = 1024
	// maxSessionMessage has room for MaxConfirm IDs.
	maxSessionMessage = 8 << 10
	// decodeGrowth covers a list of empty messages, each of which takes two bytes on the wire.
	decodeGrowth = 64
	// maxUserMessage is four times model.MaxSpecBytes.
	maxUserMessage = 1 << 20
	// minResponseCost must exceed 1 KiB, because gRPC returns no smaller buffer to its pool.
	minResponseCost = 4 << 10
	// messageTimeout is how long a user may take to send a request or to read a stream's next message.
	messageTimeout = time.Minute
)

// Connection settings.
const (
	// DialTimeout limits one connection attempt, including the TLS and HTTP/2 handshakes.
	DialTimeout = 4 * time.Second
	// BackoffFirst and BackoffMax bound gRPC's reconnect backoff.
	BackoffFirst = 20 * time.Millisecond
	BackoffMax   = time.Second
	// KeepaliveInterval plus KeepaliveTimeout is the time to detect an unresponsive peer. gRPC's
	// minimum client interval is 10 s.
	KeepaliveInterval = 10 * time.Second
	KeepaliveTimeout  = 5 * time.Second
	// KeepaliveMinimum is the shortest ping interval a server tolerates. Keep it at most half of
	// KeepaliveInterval, or servers close connections with too_many_pings.
	KeepaliveMinimum = 4 * time.Second
	// UnaryTimeout is the deadline of a unary call whose context has none.
	UnaryTimeout = 30 * time.Second
	// Static flow-control windows disable gRPC's bandwidth estimation, which sends a ping for every
	// isolated message and multiplies the cost of a heartbeat.
	streamWindow = 1 << 20
	connWindow   = 4 << 20
	// sessionBuffer is the size of the read and write buffers. It is smaller than gRPC's 32 KiB
	// default because a master has one mostly idle connection per worker.
	sessionBuffer = 4 << 10
	// HandshakeTimeout limits the TLS and HTTP/2 handshakes of an accepted connection.
	// It is as long as a burst of several thousand clients takes.
	HandshakeTimeout = 30 * time.Second
	// StopGrace bounds how long a stopping server waits for calls in flight.
	StopGrace = 2 * time.Second
)

// Limits on leader-only requests that a master holds while no leader is reachable.
const (
	// CallHold is how long a call is held. It covers an election, which takes up to 2.5 heartbeat
	// timeouts. The call then fails with model.ErrNoLeader so that the client tries another master.
	CallHold = 3 * time.Second
	// SessionHold is how long a session is held. It is shorter because workers and drivers must
	// find the leader before their heartbeat deadline.
	SessionHold = time.Second
	// MaxHeldCalls and MaxHeldBytes limit the number and total size of held calls. Further calls
	// fail immediately with model.ErrNoLeader.
	MaxHeldCalls = 4096
	MaxHeldBytes = 64 << 20
	// maxForwarding limits the unary calls that a standby has at the leader. In a burst, the others wait at the
	// standby, because the leader would have to read and decode each one as soon as it arrived.
	maxForwarding = 128
	// MaxHeldSessions limits the number of held sessions.
	MaxHeldSessions = 16384
	// heldSessionPace staggers the release of held sessions to avoid a thundering herd at the new
	// leader.
	heldSessionPace = 100 * time.Microsecond
	// holdMargin is the minimum time left for responding before the caller's deadline.
	holdMargin = 50 * time.Millisecond
	// forwardRetryFirst and forwardRetryMax bound the backoff for retrying the same leader, in case
	// only the connection failed.
	forwardRetryFirst = 20 * time.Millisecond
	forwardRetryMax   = 250 * time.Millisecond
)
