package acl

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

func TestAuditQueue_FloodHidesNoOtherUser(t *testing.T) {
	q := NewAuditQueue()
	for i := range 1000 {
		q.add(model.AuditLine{Principal: strconv.Itoa(i)}, time.Now())
		q.add(model.AuditLine{Principal: "bob", Credential: "t1", Object: strconv.Itoa(i)}, time.Now())
	}
	q.add(model.AuditLine{Principal: "ann", Credential: "t2"}, time.Now())
	if lines, _ := q.take(); !slices.ContainsFunc(lines, func(l model.AuditLine) bool { return l.Principal == "ann" }) {
		t.Errorf("ann's denial is not among %d events", len(lines))
	}
}

func TestAuditQueue_FloodOfAuthorizedCallsLosesNone(t *testing.T) {
	q := NewAuditQueue()
	const flood = 8 * auditChanges
	for range flood {
		q.add(model.AuditLine{Principal: "bob", Credential: "token-b", Action: "spark secret", Outcome: model.AuditOK}, time.Now())
	}
	q.add(model.AuditLine{Principal: "op", Credential: "token-o", Action: "save snapshot", Outcome: model.AuditOK}, time.Now())
	calls := map[string]int64{}
	for _, l := range q.changes {
		calls[l.Principal] += l.Count
	}
	if calls["bob"] != flood || calls["op"] != 1 || len(q.changes) != auditChanges+1 {
		t.Errorf("%d events count %v, want %d events with all calls", len(q.changes), calls, auditChanges+1)
	}
}
