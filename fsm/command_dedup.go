package fsm

import (
	"strings"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"google.golang.org/protobuf/proto"
)

// cachedResult is the result of an applied request.
type cachedResult struct {
	id     string // see requestKey
	index  uint64 // log index at which the request was applied
	seq    uint64 // eviction order; not replicated
	result []byte // an encoded replogv1.Result
}

func requestToProto(r *cachedResult) *replogv1.CachedResult {
	return &replogv1.CachedResult{RequestId: r.id, Index: r.index, Result: r.result}
}

// requestKey scopes a request ID to its caller, because a repeated request returns secrets such as a
// session token. A user's tokens share one scope. A driver attempt and an unverified name each have
// their own. Request IDs contain no spaces.
func requestKey(id, principal, credential string) string {
	if model.IsDriver(model.JobID(credential)) {
		return id + " " + credential + " " + principal
	}
	return id + " " + model.QualifiedName(principal, credential != "")
}

// requestOwner returns the owner whose share of the cached results a requestKey uses. All drivers of a user have one
// share, or the user could get more by starting drivers.
func requestOwner(key string) []byte {
	_, caller, _ := strings.Cut(key, " ")
	if credential, user, found := strings.Cut(caller, " "); found && model.IsDriver(model.JobID(credential)) {
		caller = "drivers of " + user
	}
	return []byte(caller + "\x00")
}

func commandRequest(c *replogv1.Command) string {
	return requestKey(c.GetRequestId(), c.GetPrincipal(), c.GetCredential())
}

func jobRequest(a *model.Job) string { return requestKey(a.RequestID, a.Principal, a.Credential) }

// deduplicate returns the cached result of a retried command, which is marked as Repeated, or rejects a request that
// is too old to check. It returns zero values if the command must be applied.
func (t *tx) deduplicate(c *replogv1.Command) (Result, error) {
	id := c.GetRequestId()
	if id == "" {
		return Result{}, nil
	}
	key := []byte(commandRequest(c))
	if r, ok := t.requests.get(key); ok {
		return r.decode(), nil
	}
	if n, ok := t.byReq.get(key); ok {
		if a, found := t.jobs.get(numKey(n)); found {
			return Result{Index: a.ChangeIndex, Job: a.ID, Token: a.Token, Repeated: true}, nil
		}
	}
	switch evictedThrough := t.evictedThrough(requestOwner(string(key))); {
	case c.GetBase() < evictedThrough:
		return Result{}, reject(model.RejectRequestExpired,
			"request %s was created at index %d, but results before %d have been evicted; "+
				"it may already have been applied",
			id, c.GetBase(), evictedThrough)
	case c.GetBase() >= t.index:
		return Result{}, reject(model.RejectRequestExpired,
			"request %s was created at index %d, which this cluster has not reached",
			id, c.GetBase())
	}
	return Result{}, nil
}

// evictedThrough returns a log index after which none of an owner's results has been evicted. An owner whose share
// is full may have lost any result before their oldest. A share shrinks only when the whole cache evicts that oldest
// result, which raises meta.evictedThrough as far.
func (t *tx) evictedThrough(owner []byte) uint64 {
	if t.results.held(owner).records < model.MaxUserCachedResults {
		return t.meta.evictedThrough
	}
	_, oldest, _ := t.results.first(owner)
	return oldest.index
}

// cacheResult stores the result of an accepted request. It evicts the oldest beyond the caller's share, and then
// the oldest beyond the limit. So one user's requests displace at most one share of the others' results.
func (t *tx) cacheResult(c *replogv1.Command, res Result) {
	if c.GetRequestId() == "" {
		return
	}
	id := commandRequest(c)
	t.addResult(&cachedResult{id: id, index: t.index, result: encodeResult(res)})
	t.results.limitOwner(requestOwner(id), load{records: model.MaxUserCachedResults}, t.evictResult)
	for t.requests.n > model.MaxCachedResults {
		_, key, _ := t.reqOrder.first()
		oldest, _ := t.requests.get([]byte(key))
		t.meta.evictedThrough = max(t.meta.evictedThrough, oldest.index)
		t.evictResult(oldest)
	}
}

// addResult adds the newest result, and sets its seq.
func (t *tx) addResult(r *cachedResult) {
	t.seq++
	r.seq = t.seq
	t.requests.insert([]byte(r.id), r)
	t.reqOrder.append(numKey(r.seq), r.id)
	t.chargeResult(r)
}

// chargeResult counts a result against its owner's share. Results have a small, bounded size.
func (t *tx) chargeResult(r *cachedResult) { t.results.put(requestOwner(r.id), numKey(r.seq), r, 0) }

func (t *tx) evictResult(r *cachedResult) {
	t.requests.remove([]byte(r.id))
	t.reqOrder.remove(numKey(r.seq))
	t.results.remove(requestOwner(r.id), numKey(r.seq))
	t.indexByRequest(r)
}

// indexByRequest indexes the job that r created, so that retries are still
// deduplicated after r is evicted.
func (t *tx) indexByRequest(r *cachedResult) {
	if j, ok := t.findJob(r.decode().Job); ok && jobRequest(j) == r.id {
		t.byReq.put([]byte(r.id), rowOf(j))
	}
}

// encodeResult encodes the response to a repeated request, without its messages. It drops the
// placement results if they exceed MaxCachedResultBytes.
func encodeResult(res Result) []byte {
	p := &replogv1.Result{Index: res.Index, Job: string(res.Job), Token: res.Token.Reveal()}
	for _, v := range res.Placements {
		result := &replogv1.PlacementResult{Rejection: string(v.Rejection), Executor: int32(v.Executor)}
		p.Placements = append(p.Placements, result)
	}
	if proto.Size(p) > model.MaxCachedResultBytes {
		p.Placements = nil
	}
	// Marshal fails only on invalid UTF-8, and the strings are generated or come from a decoded command.
	out, _ := proto.MarshalOptions{Deterministic: true}.Marshal(p)
	return out
}

// decode returns the original result, marked as Repeated.
func (r *cachedResult) decode() Result {
	var p replogv1.Result
	if err := proto.Unmarshal(r.result, &p); err != nil {
		// Unreachable, since Restore validates results. The index is still known.
		return Result{Index: r.index, Repeated: true}
	}
	res := Result{
		Index: p.GetIndex(), Job: model.JobID(p.GetJob()), Token: model.Secret(p.GetToken()),
		Repeated: true,
	}
	for _, v := range p.GetPlacements() {
		res.Placements = append(res.Placements, PlacementResult{
			Rejection: model.Rejection(v.GetRejection()), Executor: model.ExecutorID(v.GetExecutor()),
		})
	}
	return res
}
