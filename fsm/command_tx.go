package fsm

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Timestamp limits. Larger values would overflow deadline arithmetic or the ID format.
const (
	maxTick = math.MaxInt64 / 4
	maxWall = 253402300799999 // the last ms of year 9999
	// principalMaster is the principal of commands that the leader initiates.
	principalMaster = "master"
)

// tx is a transaction that applies one batch to a state. It is not safe for concurrent use.
type tx struct {
	base  *state
	index uint64
	tick  int64 // never runs backwards
	wall  int64 // of the command being applied
	batch uint64

	meta   meta
	hash   Hash
	hasher hasher

	masters   tableTx[model.Master]
	workers   tableTx[model.Worker]
	jobs      tableTx[model.Job]
	executors tableTx[model.Executor]
	requests  tableTx[cachedResult]
	audit     tableTx[model.AuditLine]
	servers   tableTx[model.UserServer]
	tokens    tableTx[model.Token]
	secrets   tableTx[model.StoredSecret]
	removals  tableTx[model.Removal]
	uids      tableTx[string]
	history   tableTx[model.HistoryRecord]
	ledger    tableTx[model.UsageRecord]
	namedJobs tableTx[model.NamedJob]

	byWorker, gangPorts       indexTx[struct{}]
	usage                     indexTx[*model.Usage]
	ownUsage                  map[model.WorkerID]*model.Usage
	allocated, holds, victims indexTx[model.Amount]
	byReq, spark              indexTx[uint64]
	gone                      indexTx[string]
	reqOrder                  indexTx[string]
	auditByQuota              indexTx[uint64]
	auditCounts               indexTx[int]
	auditExpiring             indexTx[int64]
	driverApps                indexTx[model.JobID]
	historyOrder              indexTx[*model.HistoryRecord]
	submissions               indexTx[*model.HistoryRecord]
	ledgerDays                indexTx[int]
	deadlines                 indexTx[struct{}]
	backlogs                  indexTx[int]
	sums                      sums
	seq                       uint64

	namedJobIndex   indexTx[model.JobKey]
	outlines        indexTx[*model.JobSpec]
	editedNamedJobs map[model.JobKey]bool // by the current command; they are neither indexed nor charged

	jobIndexesTx
	storesTx
	// editedJobs lists the rows whose charges may be out of date. It may have duplicates.
	editedJobs []uint64

	changes      []Change
	terminations []Termination
	audited      []model.AuditLine
	holdEdits    holdEdits
	abortedGangs []model.JobID // by the current command; may have duplicates
}

func begin(s *state, index, batch uint64) *tx {
	t := &tx{
		base: s, index: index, tick: s.tick, batch: batch, meta: s.meta, hash: s.hash, seq: s.seq, sums: s.sums,
		byWorker: s.byWorker.begin(), usage: s.usage.begin(), allocated: s.allocated.begin(), gone: s.gone.begin(),
		byReq: s.byReq.begin(), spark: s.spark.begin(),

		reqOrder: s.reqOrder.begin(), backlogs: s.backlogs.begin(),
		deadlines: s.deadlines.begin(), historyOrder: s.historyOrder.begin(), ledgerDays: s.ledgerDays.begin(),
		holds: s.holds.begin(), victims: s.victims.begin(), gangPorts: s.gangPorts.begin(),
		submissions: s.submissions.begin(), storesTx: s.beginStores(),
		auditByQuota: s.auditByQuota.begin(), auditCounts: s.auditCounts.begin(),
		auditExpiring: s.auditExpiring.begin(), driverApps: s.driverApps.begin(),
		jobIndexesTx:  s.beginJobIndexes(),
		namedJobIndex: s.namedJobIndex.begin(), outlines: s.outlines.begin(),
	}
	t.masters = s.masters.begin(t, (*model.Master).Clone, t.hasher.master)
	t.workers = s.workers.begin(t, cloneWorker, t.hasher.worker)
	t.jobs = s.jobs.begin(t, cloneJob, t.hasher.job)
	t.executors = s.executors.begin(t, (*model.Executor).Clone, t.hasher.executor)
	t.requests = s.requests.begin(t, nil, t.hasher.request)
	t.audit = s.audit.begin(t, nil, t.hasher.auditLine)
	t.tokens = s.tokens.begin(t, (*model.Token).Clone, t.hasher.token)
	t.servers = s.servers.begin(t, nil, t.hasher.userServer)
	t.secrets = s.secrets.begin(t, nil, t.hasher.secret)
	t.removals = s.removals.begin(t, nil, t.hasher.removal)
	t.uids = s.uids.begin(t, nil, t.hasher.uid)
	t.history = s.history.begin(t, nil, t.hasher.history)
	t.ledger = s.ledger.begin(t, cloneUsageRecord, t.hasher.usageRecord)
	t.namedJobs = s.namedJobs.begin(t, (*model.NamedJob).Clone, t.hasher.namedJob)
	t.workers.reindex, t.jobs.reindex, t.executors.reindex = t.indexWorker, t.indexJobDeadlines, t.indexExecutor
	return t
}

// cloneWorker makes a shallow copy. The offer is shared because it is never modified in place.
func cloneWorker(w *model.Worker) *model.Worker {
	c := *w
	return &c
}

// cloneJob copies only the fields that change often. Callers must clone Profiles, Targets and
// FinishedCount before modifying them. Finished is clipped so that an append reallocates it.
func cloneJob(a *model.Job) *model.Job {
	c := *a
	c.Live = maps.Clone(a.Live)
	c.Failures, c.Excluded = slices.Clone(a.Failures), slices.Clone(a.Excluded)
	c.Finished, c.Batch = slices.Clip(a.Finished), a.Batch.Clone()
	return &c
}

func (t *tx) commit() *state {
	t.indexEditedNamedJobs() // after a rollback
	t.chargeEdited()         // after reading a snapshot
	next := &state{
		namedJobIndex: t.namedJobIndex.commit(), outlines: t.outlines.commit(),
		index: t.index, tick: t.tick, meta: t.meta, seq: t.seq,
		masters: t.masters.commit(), workers: t.workers.commit(), jobs: t.jobs.commit(),
		executors: t.executors.commit(), requests: t.requests.commit(), audit: t.audit.commit(),
		tokens: t.tokens.commit(), history: t.history.commit(),
		servers: t.servers.commit(), namedJobs: t.namedJobs.commit(),
		secrets: t.secrets.commit(), removals: t.removals.commit(), uids: t.uids.commit(),
		byWorker: t.byWorker.commit(), usage: t.usage.commit(), allocated: t.allocated.commit(), gone: t.gone.commit(),
		byReq: t.byReq.commit(), spark: t.spark.commit(),

		reqOrder: t.reqOrder.commit(), backlogs: t.backlogs.commit(),
		historyOrder: t.historyOrder.commit(), ledger: t.ledger.commit(), ledgerDays: t.ledgerDays.commit(),
		holds: t.holds.commit(), victims: t.victims.commit(), gangPorts: t.gangPorts.commit(),
		submissions: t.submissions.commit(), stores: t.commitStores(),
		auditByQuota: t.auditByQuota.commit(), auditCounts: t.auditCounts.commit(),
		auditExpiring: t.auditExpiring.commit(), driverApps: t.driverApps.commit(),
		jobIndexes: t.commitJobIndexes(),
	}
	// Committing the tables updates the deadline index and totals, so these come last.
	next.deadlines, next.sums = t.deadlines.commit(), t.sums
	if t.meta != t.base.meta {
		t.hash.sub(t.hasher.meta(&t.base.meta))
		t.hash.add(t.hasher.meta(&t.meta))
	}
	next.hash = t.hash
	return next
}

// apply applies one command, and reports a rejection in its result.
func (t *tx) apply(c *replogv1.Command) Result {
	res, err := t.tryApply(c)
	if err != nil {
		r, text := rejectionOf(err)
		return Result{Rejection: r, Text: text, Index: t.index}
	}
	return res
}

// tryApply validates, deduplicates and dispatches one command.
func (t *tx) tryApply(c *replogv1.Command) (Result, error) {
	if err := checkEnvelope(c); err != nil {
		return Result{}, model.RejectInvalid.Err(err.Error())
	}
	t.tick = max(t.tick, c.GetTick())
	t.wall = c.GetWall()
	if c.GetKind() == nil {
		return Result{Text: "skipped unknown ignorable command", Index: t.index}, nil
	}
	if c.GetCheckpoint() != nil { // it must not even expire records, or each checkpoint could need another
		return Result{Index: t.index}, checkLevel(c, t.meta.featureLevel)
	}
	if res, err := t.deduplicate(c); err != nil || res.Repeated {
		return res, err
	}
	if err := checkLevel(c, t.meta.featureLevel); err != nil {
		return Result{}, err
	}
	if err := t.checkNotRemoved(c); err != nil {
		return Result{}, err
	}
	res, err := t.execute(c)
	if err != nil {
		return Result{}, err
	}
	res.Index = t.index
	t.restartGangs()
	t.dropStaleHolds()
	t.cacheResult(c, res)
	t.makeRoom()
	t.expireHistory()
	t.expireNamedJobs()
	return res, nil
}

// execute runs the handler of a command under the rules of its log entry.
func (t *tx) execute(c *replogv1.Command) (Result, error) {
	if t.meta.early {
		return t.executeEarly(c)
	}
	if err := t.checkNotRevoked(c); err != nil {
		return Result{}, err
	}
	return t.dispatch(c)
}

func checkEnvelope(c *replogv1.Command) error {
	if id := c.GetRequestId(); id != "" {
		if err := model.ValidRequestID(id); err != nil {
			return err
		}
	}
	if c.GetTick() < 0 || c.GetTick() > maxTick {
		return fmt.Errorf("%w: tick %d: must be between 0 and %d", model.ErrInvalid, c.GetTick(), int64(maxTick))
	}
	if c.GetWall() < 0 || c.GetWall() > maxWall {
		return fmt.Errorf("%w: wall clock %d: must be between 0 and %d", model.ErrInvalid, c.GetWall(), int64(maxWall))
	}
	if len(c.GetPrincipal()) > model.MaxNameBytes || len(c.GetProposer()) > model.MaxNameBytes ||
		len(c.GetFrom()) > model.MaxNameBytes || len(c.GetCredential()) > model.MaxNameBytes {
		return fmt.Errorf("%w: principal, proposer, origin or credential has more than %d bytes",
			model.ErrInvalid, model.MaxNameBytes)
	}
	return nil
}

func (t *tx) dispatch(c *replogv1.Command) (Result, error) {
	switch k := c.GetKind().(type) {
	case *replogv1.Command_InitCluster:
		return t.initCluster(k.InitCluster)
	case *replogv1.Command_RegisterMaster:
		return t.registerMaster(c, k.RegisterMaster)
	case *replogv1.Command_RemoveMaster:
		return t.removeMaster(c, k.RemoveMaster)
	case *replogv1.Command_SetSettings:
		return Result{}, t.setSettings(c, k.SetSettings)
	case *replogv1.Command_RaiseFeatureLevel:
		return t.raiseFeatureLevel(k.RaiseFeatureLevel), nil
	case *replogv1.Command_RegisterWorker:
		return Result{}, t.registerWorker(c, k.RegisterWorker)
	case *replogv1.Command_LeaveWorker:
		return t.leaveWorker(c, k.LeaveWorker)
	case *replogv1.Command_MarkWorker:
		return t.markWorker(c, k.MarkWorker)
	case *replogv1.Command_DrainWorkers:
		return Result{}, t.drainWorkers(c, k.DrainWorkers)
	case *replogv1.Command_ExcludeWorker:
		return t.excludeWorker(c, k.ExcludeWorker)
	case *replogv1.Command_UndrainWorkers:
		return t.undrainWorkers(c, k.UndrainWorkers)
	case *replogv1.Command_StopDrained:
		return Result{}, t.stopDrained(c, k.StopDrained)
	case *replogv1.Command_SubmitJob:
		return t.submitJob(c, k.SubmitJob)
	case *replogv1.Command_FinishApp:
		return t.finishApp(c, k.FinishApp)
	case *replogv1.Command_KillJob:
		return t.killJob(c, k.KillJob)
	case *replogv1.Command_KillJobs:
		return Result{}, t.killJobs(c, k.KillJobs)
	case *replogv1.Command_SetTargets:
		return t.setTargets(c, k.SetTargets)
	case *replogv1.Command_NoteApp:
		return t.noteApp(c, k.NoteApp)
	case *replogv1.Command_CreateToken:
		return Result{}, t.createToken(c, k.CreateToken)
	case *replogv1.Command_RevokeToken:
		return Result{}, t.revokeToken(c, k.RevokeToken)
	case *replogv1.Command_EndSessions:
		return Result{}, t.endSessions(c)
	case *replogv1.Command_RemoveUser:
		return Result{}, t.removeUser(c, k.RemoveUser)
	case *replogv1.Command_SignIn:
		return t.signIn(c, k.SignIn)
	case *replogv1.Command_LinkUser:
		return Result{}, t.linkUser(c, k.LinkUser)
	case *replogv1.Command_SetSecret:
		return t.setSecret(c, k.SetSecret)
	case *replogv1.Command_DeleteSecrets:
		return Result{}, t.deleteSecrets(c, k.DeleteSecrets)
	case *replogv1.Command_RecordAudit:
		return Result{}, t.recordAudit(k.RecordAudit)
	case *replogv1.Command_PlaceExecutors:
		return t.placeExecutors(k.PlaceExecutors), nil
	case *replogv1.Command_KillExecutors:
		return t.killExecutors(c, k.KillExecutors)
	case *replogv1.Command_ReportExecutors:
		return t.reportExecutors(k.ReportExecutors)
	case *replogv1.Command_ConfirmExecutors:
		return t.confirmExecutors(k.ConfirmExecutors)
	case *replogv1.Command_ExpireExecutors:
		return t.expireExecutors(k.ExpireExecutors), nil
	case *replogv1.Command_ExpireJobs:
		return t.expireJobs(c, k.ExpireJobs), nil
	case *replogv1.Command_Preempt:
		return t.preempt(k.Preempt), nil
	case *replogv1.Command_StartUserServer:
		return t.startUserServer(c, k.StartUserServer)
	case *replogv1.Command_Rerun:
		return t.rerun(c, k.Rerun)
	case *replogv1.Command_KillDrivers:
		return t.killDrivers(c, k.KillDrivers), nil
	case *replogv1.Command_SetSchedule:
		return Result{}, t.setSchedule(c, k.SetSchedule)
	case *replogv1.Command_ChangeSchedule:
		return t.changeSchedule(c, k.ChangeSchedule)
	case *replogv1.Command_RunSchedule:
		return t.runSchedule(c, k.RunSchedule)
	case *replogv1.Command_CheckNamedJob:
		return t.checkNamedJob(k.CheckNamedJob), nil
	}
	// Unreachable: TestCommands_Complete checks that every command has a handler.
	return Result{}, reject(model.RejectInvalid, "the command has no handler")
}

func (t *tx) changed(c Change) {
	c.Index = t.index
	t.changes = append(t.changes, c)
}

// expect preallocates the change list.
func (t *tx) expect(changes int) { t.changes = slices.Grow(t.changes, changes) }

// changedOnce records a change to a singleton record, at most once per batch.
func (t *tx) changedOnce(kind ChangeKind) {
	if !slices.ContainsFunc(t.changes, func(c Change) bool { return c.Kind == kind }) {
		t.changed(Change{Kind: kind})
	}
}
