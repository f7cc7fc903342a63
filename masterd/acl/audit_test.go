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
