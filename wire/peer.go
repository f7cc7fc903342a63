package wire

import "github.com/hearthd/hearth/model"

// Request and response types of the RPCs between masters, workers, drivers and executors.

// AuthenticateRequest challenges a master to sign its identity.
type AuthenticateRequest struct {
	Nonce []byte // 32 random bytes
}

// AuthenticateResponse is a master's signed identity.
type AuthenticateResponse struct {
	Master    model.Master          // ID, version, key, and the gRPC, Raft and HTTP addresses
	Cluster   model.ClusterIdentity // zero before bootstrap
	Signature []byte                // by Master.Key, over the fields above and the nonce
}

// LeaderGoneRequest asks a voter to confirm that the leader has failed.
type LeaderGoneRequest struct {
	From      model.MasterID
	Cluster   model.ClusterIdentity
	Leader    model.MasterID
	Term      uint64 // the suspected leader's term
	LastIndex uint64 // of the sender's log
	LastTerm  uint64
	Silent    bool // check the last contact time instead of probing the leader's ports
}

// LeaderGoneResponse is a voter's own assessment of the leader.
type LeaderGoneResponse struct {
	ID        model.MasterID // the responder
	Gone      bool
	Reason    string // set if Gone is false
	LastIndex uint64 // of the responder's log
	LastTerm  uint64
	Begun     bool // the responder knows that an election has already started
}

// PromiseRequest asks a master to promise that only From may bootstrap the cluster, with this
// identity and these members.
type PromiseRequest struct {
	From    model.MasterID
	Cluster model.ClusterIdentity
	Expect  int
	Members []model.MasterID // sorted
}

// PromiseResponse grants or denies a bootstrap promise.
type PromiseResponse struct {
	Granted bool
	Reason  string // set if Granted is false
}

// PeerStatsResponse is a master's replication state.
type PeerStatsResponse struct {
	ID              model.MasterID
	Term            uint64
	LastIndex       uint64
	LastTerm        uint64
	AppliedIndex    uint64
	LastContactMs   int64 // time since the last contact with the leader; 0 on the leader
	MaxFeatureLevel uint32
	// Removed lists the masters that were removed. One that was down at the time learns it here.
	Removed []model.MasterID
}

// FeatureLevelRequest asks a master to record a feature level in its data directory.
type FeatureLevelRequest struct {
	Master model.MasterID // the intended receiver
	Level  uint32
}

// HashReport is a master's FSM hash at one log index.
type HashReport struct {
	From  model.MasterID
	Index uint64
	Hash  [16]byte
}

// HashComparison is the leader's response to a HashReport.
type HashComparison struct {
	Differs bool // a majority of voters has a different hash, so the reporter must stop
	Reason  string
}

// SignedHash is a master's FSM hash at the requested log index, with its signature for a checkpoint.
type SignedHash struct {
	Master    model.MasterID
	Hash      []byte
	Signature []byte
}

// RecordAuditRequest carries a standby's audit lines to the leader.
type RecordAuditRequest struct {
	Master model.MasterID
	Lines  []model.AuditLine // at most MaxAuditLines
}

// DirectoryRequest asks a worker whether a user's processes could start in a directory.
type DirectoryRequest struct {
	Path string // absolute
	// Owner and OwnerUnlinked select the Unix account, as in LaunchRequest.
	Owner         string
	OwnerUnlinked bool
}

// WorkerIdentity identifies a worker process.
type WorkerIdentity struct {
	Worker      model.WorkerID
	Incarnation uint64
}
