package fsm

import (
	"encoding/binary"

	"github.com/hearthd/hearth/model"
)

// meta holds the scalar state covered by the hash.
type meta struct {
	cluster      model.ClusterIdentity
	settings     *model.Settings // replaced, never modified in place
	featureLevel uint32
	nextApp      uint64 // number of the next application
	// evictedThrough is the log index of the newest evicted result. A request with an older base
	// cannot be deduplicated.
	evictedThrough uint64
	lastDriver     uint64         // number of the last driver in cluster mode
	driverCursor   model.WorkerID // worker of the latest driver placement
	predecessor    string         // ID of the other cluster whose snapshot was restored, if any
	// predecessorIndex is the log index of that snapshot. It tells a repeated restore from a different one.
	predecessorIndex uint64
	ticketKey        string // see View.TicketKey
	lastGeneration   int64  // of the latest model.Removal
	lastEvent        uint64 // number of the latest model.JobEvent
	droppedEvents    uint64 // see View.DroppedEvents
	early            bool   // see upgrade_early.go; it is neither hashed nor stored
}

// state is one immutable version of the replicated state. DESIGN.md explains the tables and the indexes.
type state struct {
	index uint64
	tick  int64
	meta  meta
	hash  Hash

	masters   table[model.Master]        // by id
	workers   table[model.Worker]        // by id
	jobs      table[model.Job]           // by jobKey
	executors table[model.Executor]      // the processes that have not exited, by processKey
	requests  table[cachedResult]        // by requestKey
	audit     table[model.AuditLine]     // by sequence number
	servers   table[model.UserServer]    // by Key
	tokens    table[model.Token]         // by id
	secrets   table[model.StoredSecret]  // by secretKey
	removals  table[model.Removal]       // by user
	uids      table[string]              // the names that have claimed a UID, by uidKey
	history   table[model.HistoryRecord] // by rowKey
	ledger    table[model.UsageRecord]   // by ledgerKey
	namedJobs table[model.NamedJob]      // by namedJobKey

	jobIndexes // see job_indexes.go

	byWorker     index[struct{}]             // worker id, 0, processKey
	usage        index[*model.Usage]         // by worker id; absent = nothing in use
	allocated    index[model.Amount]         // by model.Scope; kept while countsAllocated
	holds        index[model.Amount]         // by worker id, 0, job id; see preempt_holds.go
	victims      index[model.Amount]         // by worker id
	gangPorts    index[struct{}]             // (port, number) of the gang jobs that have executors
	byReq        index[uint64]               // requestKey -> row, after the cached result is evicted
	spark        index[uint64]               // sparkKey -> row; see inSparkIndex
	gone         index[string]               // (state tick, id) -> worker id
	reqOrder     index[string]               // sequence number -> requestKey
	historyOrder index[*model.HistoryRecord] // by historyOrderKey
	submissions  index[*model.HistoryRecord] // the history records that hold a submission, by digest
	driverApps   index[model.JobID]          // see job_children.go
	ledgerDays   index[int]                  // day -> number of ledger records
	backlogs     index[int]                  // by user; see job_admission.go
	seq          uint64                      // last sequence number of a request or audit line
	// Audit indexes.
	auditByQuota  index[uint64] // (auditQuotaKey, sequence number) -> sequence number
	auditCounts   index[int]    // by auditQuotaKey
	auditExpiring index[int64]  // sequence number -> wall clock, for the lines that expire
	// See store_deadlines.go.
	deadlines index[struct{}]
	sums      sums
	// See named_job_index.go.
	namedJobIndex index[model.JobKey]
	outlines      index[*model.JobSpec] // of the schedules, by namedJobKey

	stores // see store_charges.go
}

func newState() *state {
	settings := model.DefaultSettings()
	s := &state{
		meta:         meta{settings: &settings, featureLevel: BaseFeatureLevel, nextApp: 1},
		masters:      newTable[model.Master](),
		workers:      newTable[model.Worker](),
		jobs:         newTable[model.Job](),
		executors:    newTable[model.Executor](),
		requests:     newTable[cachedResult](),
		audit:        newTable[model.AuditLine](),
		servers:      newTable[model.UserServer](),
		tokens:       newTable[model.Token](),
		secrets:      newTable[model.StoredSecret](),
		removals:     newTable[model.Removal](),
		uids:         newTable[string](),
		history:      newTable[model.HistoryRecord](),
		historyOrder: newIndex[*model.HistoryRecord](),
		ledger:       newTable[model.UsageRecord](),
		namedJobs:    newTable[model.NamedJob](),
		ledgerDays:   newIndex[int](),
		byWorker:     newIndex[struct{}](),
		usage:        newIndex[*model.Usage](),
		allocated:    newIndex[model.Amount](),
		holds:        newIndex[model.Amount](),
		victims:      newIndex[model.Amount](),
		byReq:        newIndex[uint64](),
		spark:        newIndex[uint64](),
		gone:         newIndex[string](),
		reqOrder:     newIndex[string](),
		jobIndexes:   newJobIndexes(), driverApps: newIndex[model.JobID](),
		deadlines: newIndex[struct{}](), backlogs: newIndex[int](), gangPorts: newIndex[struct{}](),
		auditByQuota: newIndex[uint64](), auditCounts: newIndex[int](), auditExpiring: newIndex[int64](),
		namedJobIndex: newIndex[model.JobKey](), outlines: newIndex[*model.JobSpec](),
		submissions: newIndex[*model.HistoryRecord](), stores: newStores(),
	}
	s.hash = new(hasher).meta(&s.meta)
	return s
}

func numKey(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// sparkKey includes the caller because a repeated registration returns the session token. The principal
// alone may be a name that another client has declared.
func sparkKey(principal, credential string, s *model.SparkSpec) []byte {
	return []byte(s.Identity + "\x00" + principal + "\x00" + credential)
}

// workerPrefix appends a NUL terminator so that a prefix scan for "w1" does not match "w11".
func workerPrefix(w model.WorkerID) []byte { return append([]byte(w), 0) }

func byWorkerKey(w model.WorkerID, suffix []byte) []byte {
	return append(workerPrefix(w), suffix...)
}

func goneKey(w *model.Worker) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(w.StateTick)), w.ID...)
}

func (s *state) worker(id model.WorkerID) (*model.Worker, bool) { return s.workers.get([]byte(id)) }

func (s *state) used(id model.WorkerID) model.Usage {
	u, ok := s.usage.tree.get([]byte(id))
	if !ok {
		return model.Usage{}
	}
	return *u
}

// walkWorker visits the unfinished processes on a worker, by processKey.
func (s *state) walkWorker(id model.WorkerID, visit func(*model.Executor) bool) {
	prefix := workerPrefix(id)
	s.byWorker.tree.walkPrefix(prefix, func(k string, _ struct{}) bool {
		e, ok := s.executors.get([]byte(k[len(prefix):]))
		return !ok || visit(e)
	})
}
