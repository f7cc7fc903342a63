package gossip

import (
	"fmt"
	"net"
	"strconv"

	"github.com/hashicorp/memberlist"

	"github.com/hearthd/hearth/model"
)

// Limits of tags. All of a member's tags travel in one datagram.
const (
	// MaxTagBytes is memberlist's limit on a member's encoded tags.
	MaxTagBytes = memberlist.MetaMaxSize
	// MaxIDBytes is Serf's limit on a member id.
	MaxIDBytes = 128
	// MaxClusterIDBytes bounds a cluster id.
	MaxClusterIDBytes = 64
	// MaxAddrBytes bounds a "host:port" in the tags. A longer host name must be advertised by address.
	MaxAddrBytes = 128
	// MaxVersionBytes bounds a version string.
	MaxVersionBytes = 48
	// MaxBootstrapExpect bounds Tags.BootstrapExpect.
	MaxBootstrapExpect = 99
)

// Tag keys are single letters because of MaxTagBytes. Never reuse one. Unknown keys are ignored.
const (
	keyRole         = "r"
	keyCluster      = "c"
	keyEpoch        = "e"
	keyEpochID      = "x"
	keyGRPC         = "g"
	keyRaft         = "a"
	keyHTTP         = "h"
	keySpark        = "s"
	keyIncarnation  = "n"
	keyExpect       = "b"
	keyBootstrapped = "d"
	keyVersion      = "v"
	keyDiskFull     = "k"
	keyName         = "l"
	keySecretsKey   = "y"
)

// Upper bounds on Serf's encoding overhead per map and per pair.
const (
	tagMapOverhead  = 1 + 3
	tagPairOverhead = 3 + 3
)

// Tags is the metadata that a member publishes.
type Tags struct {
	// Role is required.
	Role Role
	// ID is sent as the Serf node name.
	ID string
	// Cluster is the identity of the cluster it belongs to, zero before it has one.
	Cluster model.ClusterIdentity
	// GRPCAddr, RaftAddr and HTTPAddr are the advertised "host:port" of its services, empty when it has none.
	GRPCAddr, RaftAddr, HTTPAddr string
	// SparkAddr is the advertised "host:port" of a master's Spark RPC port, empty when it is closed.
	SparkAddr string
	// Incarnation counts the starts of a worker.
	Incarnation uint64
	// BootstrapExpect is how many masters a master waits for before the first bootstrap.
	BootstrapExpect int
	// Bootstrapped says that a master holds the state of a cluster.
	Bootstrapped bool
	// Version is the Hearth version.
	Version string
	// Name is a master's name, or empty.
	Name string
	// DiskFull says that a master is out of service because its disk is full.
	DiskFull bool
	// SecretsKeyID identifies the key with which a master encrypts secrets. It is empty if there is none.
	SecretsKeyID string
}

// Validate reports the first field that breaks a rule, or that the whole exceeds [MaxTagBytes].
func (t Tags) Validate() error {
	_, err := encodeTags(t)
	return err
}

// encodeTags checks the tags and turns them into serf's map.
func encodeTags(t Tags) (map[string]string, error) {
	if err := t.check(); err != nil {
		return nil, err
	}
	tags := map[string]string{keyRole: string(t.Role)}
	put := func(key, value string) {
		if value != "" {
			tags[key] = value
		}
	}
	putNumber := func(key string, value uint64, base int) {
		if value != 0 {
			tags[key] = strconv.FormatUint(value, base)
		}
	}
	put(keyCluster, t.Cluster.ID)
	putNumber(keyEpoch, t.Cluster.Epoch, 10)
	putNumber(keyEpochID, t.Cluster.EpochID, 16)
	put(keyGRPC, t.GRPCAddr)
	put(keyRaft, t.RaftAddr)
	put(keyHTTP, t.HTTPAddr)
	put(keySpark, t.SparkAddr)
	putNumber(keyIncarnation, t.Incarnation, 10)
	putNumber(keyExpect, uint64(t.BootstrapExpect), 10)
	if t.Bootstrapped {
		put(keyBootstrapped, "1")
	}
	if t.DiskFull {
		put(keyDiskFull, "1")
	}
	put(keyVersion, t.Version)
	put(keySecretsKey, t.SecretsKeyID)
	put(keyName, t.Name)
	size := tagMapOverhead
	for key, value := range tags {
		size += len(key) + len(value) + tagPairOverhead
	}
	if size > MaxTagBytes {
		return nil, fmt.Errorf("tags take %d bytes, limit %d: use shorter addresses or a shorter --name",
			size, MaxTagBytes)
	}
	return tags, nil
}

// decodeTags is the inverse of encodeTags. It rejects non-canonical values and ignores unknown
// keys.
func decodeTags(id string, tags map[string]string) (Tags, error) {
	t := Tags{
		Role:      Role(tags[keyRole]),
		ID:        id,
		Cluster:   model.ClusterIdentity{ID: tags[keyCluster]},
		GRPCAddr:  tags[keyGRPC],
		RaftAddr:  tags[keyRaft],
		HTTPAddr:  tags[keyHTTP],
		SparkAddr: tags[keySpark],
		Version:   tags[keyVersion],
		Name:      tags[keyName],
		DiskFull:  tags[keyDiskFull] == "1",

		SecretsKeyID: tags[keySecretsKey],
	}
	var expect uint64
	numbers := []struct {
		key    string
		base   int
		result *uint64
	}{
		{keyEpoch, 10, &t.Cluster.Epoch},
		{keyEpochID, 16, &t.Cluster.EpochID},
		{keyIncarnation, 10, &t.Incarnation},
		{keyExpect, 10, &expect},
	}
	for _, n := range numbers {
		text, ok := tags[n.key]
		if !ok {
			continue
		}
		value, err := strconv.ParseUint(text, n.base, 64)
		if err != nil || strconv.FormatUint(value, n.base) != text {
			return Tags{}, fmt.Errorf("tag %q: %q is not a number", n.key, text)
		}
		*n.result = value
	}
	if expect > MaxBootstrapExpect {
		return Tags{}, fmt.Errorf("bootstrap expect %d: limit %d", expect, MaxBootstrapExpect)
	}
	t.BootstrapExpect = int(expect)
	switch tags[keyBootstrapped] {
	case "":
	case "1":
		t.Bootstrapped = true
	default:
		return Tags{}, fmt.Errorf("tag %q: %q is neither empty nor 1", keyBootstrapped, tags[keyBootstrapped])
	}
	if err := t.check(); err != nil {
		return Tags{}, err
	}
	return t, nil
}

// check validates the fields of both outgoing and incoming tags.
func (t Tags) check() error {
	if t.Role != RoleMaster && t.Role != RoleWorker {
		return fmt.Errorf("role %q: want %q or %q", t.Role, RoleMaster, RoleWorker)
	}
	if err := checkID(t.ID); err != nil {
		return err
	}
	if err := checkText("cluster id", t.Cluster.ID, MaxClusterIDBytes); err != nil {
		return err
	}
	hasEpoch := t.Cluster.Epoch != 0 || t.Cluster.EpochID != 0
	if t.Cluster.IsZero() && hasEpoch {
		return fmt.Errorf("epoch %d without a cluster id", t.Cluster.Epoch)
	}
	if err := checkText("version", t.Version, MaxVersionBytes); err != nil {
		return err
	}
	if err := checkText("secrets key ID", t.SecretsKeyID, MaxIDBytes); err != nil {
		return err
	}
	if err := model.ValidNodeName(t.Name); err != nil {
		return err
	}
	if t.BootstrapExpect < 0 || t.BootstrapExpect > MaxBootstrapExpect {
		return fmt.Errorf("bootstrap expect %d: want 0 to %d", t.BootstrapExpect, MaxBootstrapExpect)
	}
	for _, a := range []struct{ name, addr string }{
		{"gRPC address", t.GRPCAddr},
		{"Raft address", t.RaftAddr},
		{"HTTP address", t.HTTPAddr},
		{"Spark address", t.SparkAddr},
	} {
		if a.addr == "" {
			continue
		}
		if err := checkText(a.name, a.addr, MaxAddrBytes); err != nil {
			return err
		}
		if err := checkHostPort(a.addr); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
	}
	return nil
}

// checkID applies Serf's rules for node names early, to give a clearer error.
func checkID(id string) error {
	if id == "" || len(id) > MaxIDBytes {
		return fmt.Errorf("member id %.*q: want 1 to %d bytes", MaxIDBytes, id, MaxIDBytes)
	}
	for _, r := range id {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', r == '-', r == '.':
		default:
			return fmt.Errorf("member id %q: only letters, digits, '-' and '.' are allowed", id)
		}
	}
	return nil
}

// checkText allows only printable ASCII, because the text appears in logs and the web UI.
func checkText(name, text string, limit int) error {
	if len(text) > limit {
		return fmt.Errorf("%s of %d bytes: limit %d", name, len(text), limit)
	}
	for i := range len(text) {
		if text[i] <= ' ' || text[i] > '~' {
			return fmt.Errorf("%s %q: only visible ASCII characters are allowed", name, text)
		}
	}
	return nil
}

func checkHostPort(addr string) error {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("parse address %q: %w", addr, err)
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil || port == 0 || host == "" {
		return fmt.Errorf("address %q: want host:port with a port of 1 to 65535", addr)
	}
	return nil
}
