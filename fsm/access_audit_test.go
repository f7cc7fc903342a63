package fsm

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
)

func auditedAs(principal, credential, object, outcome string) *model.AuditLine {
	return &model.AuditLine{
		Wall: startWall, Principal: principal, Credential: credential, From: "192.0.2.7", Action: "act", Object: object, Outcome: outcome,
	}
}

// linesOfEachClass returns a change, a line about work and a denial.
func linesOfEachClass(principal, credential string) []*model.AuditLine {
	return []*model.AuditLine{
		auditedAs(principal, credential, "ann/db", model.AuditOK),
		auditedAs(principal, credential, "app-20261130061500-0003/1", model.AuditOK),
		auditedAs(principal, credential, "", model.AuditRefused),
	}
}

// flood records more of next's lines than any quota holds.
func (w *world) flood(next func(i int) *model.AuditLine) {
	w.f.check = false
	batch := make([]*model.AuditLine, model.MaxAuditLines)
	for i := 0; i <= model.MaxAuditChanges; i += len(batch) {
		for j := range batch {
			batch[j] = next(i + j)
		}
		w.must(recordAudit(batch...))
	}
	w.f.check = true
}

func TestAudit_NobodyEvictsAnotherPrincipalsLines(t *testing.T) {
	t.Parallel()
	w, anns := newWorld(t), string(tokenID("ann"))
	w.must(recordAudit(linesOfEachClass("ann", anns)...))
	for class := range 3 {
		w.flood(func(int) *model.AuditLine { return linesOfEachClass("bob", string(tokenID("bob")))[class] })
		w.flood(func(int) *model.AuditLine { return linesOfEachClass("ann", "")[class] })
		w.flood(func(int) *model.AuditLine { return linesOfEachClass("ann", "driver-20261130061500-0001/1")[class] })
		w.flood(func(i int) *model.AuditLine { return linesOfEachClass(fmt.Sprint("name", i), "")[class] })
	}
	kept := w.v().AuditAfter(0, func(l *model.AuditLine) bool { return l.Credential == anns })
	wants(t, "ann's lines", len(kept), 3)
	full := model.MaxAuditChanges + model.MaxAuditWork + model.MaxAuditDenials
	wants(t, "all lines", len(w.v().Audit(0)), 3+3*full)
	if err := w.v().CheckInvariants(); err != nil {
		t.Error(err)
	}
}

func TestAudit_WorkDoesNotEvictItsOwnersChanges(t *testing.T) {
	t.Parallel()
	w, lines := newWorld(t), linesOfEachClass("ann", string(tokenID("ann")))
	w.must(recordAudit(lines[0]))
	w.flood(func(int) *model.AuditLine { return lines[1] })
	wants(t, "the oldest object", w.v().AuditAfter(0, func(*model.AuditLine) bool { return true })[0].Object, "ann/db")
}

func TestAudit_OnlyChangesOutliveTheRetention(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(recordAudit(linesOfEachClass("ann", string(tokenID("ann")))...))
	w.after(model.AuditRetentionMs - 1000).must(setting(model.SettingDefaultCores, "3"))
	wants(t, "lines within the retention", len(w.v().Audit(0)), 4)
	w.after(2000).must(setting(model.SettingDefaultCores, "4"))
	lines := w.v().Audit(0)
	wants(t, "lines after it", len(lines), 3)
	wants(t, "the oldest object", lines[len(lines)-1].Object, "ann/db")
}
