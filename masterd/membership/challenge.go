package membership

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

const (
	// signatureDomain prefixes every signed message, for domain separation.
	signatureDomain = "hearth master proof 1\x00"
	nonceSize       = 32
	// challengeTimeout bounds one challenge, including the dial.
	challengeTimeout = 2 * time.Second
)

// Statement returns the bytes that a master signs in response to a challenge. Fields are
// length-prefixed to make the encoding unambiguous.
func Statement(nonce []byte, r wire.AuthenticateResponse) []byte {
	b := []byte(signatureDomain)
	for _, field := range []string{
		string(nonce), string(r.Master.ID), r.Master.GRPCAddr, r.Master.RaftAddr, r.Master.HTTPAddr, r.Master.SparkAddr,
		r.Master.Version, r.Master.Name, r.Cluster.ID,
	} {
		b = binary.BigEndian.AppendUint32(b, uint32(len(field)))
		b = append(b, field...)
	}
	b = binary.BigEndian.AppendUint64(b, r.Cluster.Epoch)
	return binary.BigEndian.AppendUint64(b, r.Cluster.EpochID)
}

// challenge sends a nonce to addr and checks the signature against the key in the response. It uses
// a dedicated connection that accepts only master certificates.
func (c *Verifier) challenge(ctx context.Context, addr string) (wire.AuthenticateResponse, error) {
	conn, err := rpc.Dial(addr, c.Dial)
	if err != nil {
		return wire.AuthenticateResponse{}, err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, challengeTimeout)
	defer cancel()
	nonce := make([]byte, nonceSize)
	_, _ = rand.Read(nonce) // crypto/rand.Read never fails (Go 1.24)
	r, err := rpc.PeerClient(conn).Authenticate(ctx, wire.AuthenticateRequest{Nonce: nonce})
	if err != nil {
		return wire.AuthenticateResponse{}, fmt.Errorf("authenticate master at %s: %w", addr, err)
	}
	key := ed25519.PublicKey(r.Master.Key)
	if len(key) != model.MasterKeyBytes || !ed25519.Verify(key, Statement(nonce, r), r.Signature) {
		return wire.AuthenticateResponse{}, fmt.Errorf("authenticate master at %s: %w: invalid signature",
			addr, model.ErrRejected)
	}
	return r, nil
}

// checkClaim checks a signed response against the gossip claim and against rec, the master's
// replicated record. rec is zero for a new master.
func checkClaim(claim endpoints, r wire.AuthenticateResponse, rec model.Master, local model.ClusterIdentity) error {
	switch got := endpointsOf(r.Master); {
	case r.Master.ID != claim.id:
		return fmt.Errorf("%w: gossip lists master %s at %s, but %.64q responded",
			model.ErrRejected, claim.id, claim.grpc, string(r.Master.ID))
	case got.grpc != claim.grpc || got.raft != claim.raft:
		return fmt.Errorf("%w: gossip lists master %s at %s (raft %s), but it reports %.64q (raft %.64q)",
			model.ErrRejected, claim.id, claim.grpc, claim.raft, got.grpc, got.raft)
	case rec.Key != "" && rec.Key != r.Master.Key:
		return fmt.Errorf("%w: peer at %s claims to be master %s but has a different key",
			model.ErrRejected, claim.grpc, claim.id)
	case !local.IsZero() && !r.Cluster.IsZero() && r.Cluster != local:
		return fmt.Errorf("%w: master %s at %s belongs to %s", model.ErrForeignCluster, claim.id, claim.grpc, r.Cluster)
	}
	return nil
}
