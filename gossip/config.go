package gossip

import (
	"errors"
	"fmt"
	"math/rand"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/hearthd/hearth/gossip/keyfile"
	"github.com/hearthd/hearth/security/limit"
)

// Failure detector settings. Masters detect a failure in 1 to 2 s in a small pool, compared with 7 to
// 15 s for memberlist's defaults. The time grows with the logarithm of the pool size.
const (
	// ProbeInterval is how often a master probes one other member. Workers keep memberlist's
	// default of 1 s with a 500 ms timeout. Their machines are often busy, and each late ack costs
	// a dozen packets and a TCP connection.
	ProbeInterval = 200 * time.Millisecond
	// ProbeTimeout is how long a master waits for an ack before probing indirectly.
	ProbeTimeout = 100 * time.Millisecond
	// SuspicionMult scales the time that a suspected member has to refute: SuspicionMult * log(N) *
	// ProbeInterval.
	SuspicionMult = 3
	// GossipInterval is how often updates are sent, in addition to those piggybacked on probes.
	GossipInterval = 200 * time.Millisecond
	// StreamTimeout bounds a TCP dial and the exchange that follows.
	StreamTimeout = 3 * time.Second
	// StateSyncInterval is the push/pull interval. memberlist increases it above 32 members.
	StateSyncInterval = 15 * time.Second
	// ReconnectInterval is how often Serf tries to reconnect to a failed member.
	ReconnectInterval = 10 * time.Second
	// DeadNodeReclaimTime is how long a member must be dead before its id can move to a new
	// address. It must exceed the time for a failure to spread, or a member would gossip the old
	// address again.
	DeadNodeReclaimTime = 2 * time.Second
	// ForgetAfter is how long failed and left members are remembered.
	ForgetAfter = 24 * time.Hour
	// BroadcastTimeout bounds the wait for a broadcast to be sent.
	BroadcastTimeout = 2 * time.Second
	// LeavePropagateDelay is how long a leaving member keeps responding, so that it is not marked
	// failed.
	LeavePropagateDelay = time.Second
	// MinQueueDepth is the size of the broadcast queue, or twice the pool size if that is larger.
	MinQueueDepth = 4096
)

// The join loop and limits of the configuration.
const (
	// FirstRejoinDelay is the initial backoff between joins.
	FirstRejoinDelay = 250 * time.Millisecond
	// MasterRejoinDelay caps the backoff for the first MasterRejoinFor of a master's life. After an
	// address change, joins are silently ignored until the id can be reclaimed.
	MasterRejoinDelay = time.Second
	MasterRejoinFor   = 15 * time.Second
	// RejoinInterval is the maximum backoff in a small pool. Joins never stop, so that split pools
	// merge again.
	RejoinInterval = 15 * time.Second
	// MaxSeeds bounds Config.Join.
	MaxSeeds = 64
	// MaxAddrsPerSeed bounds the addresses tried per host name.
	MaxAddrsPerSeed = 16
)

// smallPool is the size above which periodic actions slow down. See [Gossip.Pace].
const smallPool = 16

// poolLabel prefixes every packet and stream, which keeps out other memberlist-based systems.
const poolLabel = "hearth"

// Config configures a gossip member. NodeID, Tags.Role and Logger are required.
type Config struct {
	// NodeID is the node's permanent id: letters, digits, '-' and '.', at most MaxIDBytes.
	NodeID string
	// BindHost and BindPort are the TCP and UDP listen address. An empty host means all interfaces,
	// and port 0 lets the kernel choose.
	BindHost string
	BindPort int
	// AdvertiseHost and AdvertisePort default to the bound address. A host name must equal the host
	// of Tags.GRPCAddr. It has to resolve on the peers, but not locally.
	AdvertiseHost string
	AdvertisePort int
	// Tags are the initial tags. Tags.ID may be empty.
	Tags Tags
	// Join lists seeds as host:port, and may include this node. Names are resolved on every join.
	Join []string
	// Keys are AES keys of 16, 24 or 32 bytes, primary first. Without keys, gossip is unencrypted.
	Keys [][]byte
	// KeyringFile, if set, persists key rotations across restarts. It is ignored without Keys.
	KeyringFile string
	Logger      hclog.Logger
	// Limited is told when a limit closes a connection.
	Limited limit.Observer
	// Rand supplies join jitter and must not be shared. It defaults to a time-seeded source.
	Rand *rand.Rand
	// Transport defaults to the operating system's network.
	Transport Transport
	// Lookup defaults to the system resolver.
	Lookup LookupFunc
}

// Validate reports every problem of the configuration.
func (c Config) Validate() error {
	var errs []error
	fail := func(field string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", field, err))
		}
	}
	fail("node id", checkID(c.NodeID))
	if c.Tags.ID != "" && c.Tags.ID != c.NodeID {
		fail("tags", fmt.Errorf("id %q differs from the node id %q", c.Tags.ID, c.NodeID))
	}
	if checkID(c.NodeID) == nil {
		fail("tags", c.tags().Validate())
	}
	for field, port := range map[string]int{"bind port": c.BindPort, "advertise port": c.AdvertisePort} {
		if port < 0 || port > 65535 {
			fail(field, fmt.Errorf("%d: want 0 to 65535", port))
		}
	}
	if len(c.Join) > MaxSeeds {
		fail("join", fmt.Errorf("%d seeds, limit %d", len(c.Join), MaxSeeds))
	}
	for _, seed := range c.Join {
		fail("join", checkHostPort(seed))
	}
	if len(c.Keys) > keyfile.MaxKeys {
		fail("keys", fmt.Errorf("%d keys, limit %d", len(c.Keys), keyfile.MaxKeys))
	}
	for i, key := range c.Keys {
		if err := memberlist.ValidateKey(key); err != nil {
			fail("keys", fmt.Errorf("key %d has %d bytes: want 16, 24 or 32", i+1, len(key)))
		}
	}
	if c.Logger == nil {
		fail("logger", errors.New("missing"))
	}
	return errors.Join(errs...)
}

// tags returns the initial tags with the id filled in.
func (c Config) tags() Tags {
	t := c.Tags
	t.ID = c.NodeID
	return t
}

func (c Config) bindAddr() string { return net.JoinHostPort(c.BindHost, strconv.Itoa(c.BindPort)) }

// serfConfig builds the Serf and memberlist configuration from a valid Config.
func (c Config) serfConfig(
	w *netTransport, a *admission, events chan<- serf.Event, udpFailed func(id string),
) (*serf.Config, error) {
	tags, err := encodeTags(c.tags())
	if err != nil {
		return nil, fmt.Errorf("encode tags of %s: %w", c.NodeID, err)
	}
	logger := c.Logger.StandardLogger(nil)
	logger.SetOutput(newLogWriter(c.Logger, udpFailed))

	m := memberlist.DefaultLANConfig()
	m.Name = c.NodeID
	m.Label = poolLabel
	m.Transport = w
	m.AdvertiseAddr = c.AdvertiseHost
	m.AdvertisePort = c.AdvertisePort
	if c.Tags.Role == RoleMaster {
		m.ProbeInterval, m.ProbeTimeout = ProbeInterval, ProbeTimeout
	}
	m.SuspicionMult = SuspicionMult
	m.GossipInterval = GossipInterval
	// Compression allocates 90 kB per packet, and most packets are too small to benefit.
	m.EnableCompression = false
	m.TCPTimeout = StreamTimeout
	m.PushPullInterval = StateSyncInterval
	m.DeadNodeReclaimTime = DeadNodeReclaimTime
	m.Logger, m.LogOutput = logger, nil
	if len(c.Keys) > 0 {
		keys, err := openRing(c.KeyringFile, c.Keys)
		if err != nil {
			return nil, err
		}
		m.Keyring, err = memberlist.NewKeyring(keys, keys[0])
		if err != nil {
			return nil, fmt.Errorf("make keyring of %s: %w", c.NodeID, err)
		}
	}

	s := serf.DefaultConfig()
	s.NodeName = c.NodeID
	s.Tags = tags
	s.EventCh = events
	s.MemberlistConfig = m
	s.Merge = a
	s.Logger, s.LogOutput = logger, nil
	s.ValidateNodeNames = true
	// A node that changes its address conflicts with its old entry, and Serf would shut it down.
	s.EnableNameConflictResolution = false
	s.ReconnectInterval = ReconnectInterval
	s.ReconnectTimeout = ForgetAfter
	s.TombstoneTimeout = ForgetAfter
	s.BroadcastTimeout = BroadcastTimeout
	s.LeavePropagateDelay = LeavePropagateDelay
	s.MinQueueDepth = MinQueueDepth
	s.DisableCoordinates = true // unused
	return s, nil
}
