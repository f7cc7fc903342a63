package fsm

import (
	"fmt"
	"strings"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the audit log. Each principal has a quota for each class of line, and a new line
// displaces only the oldest one of the same quota.

// auditClass separates the lines that arrive at different rates.
type auditClass byte

const (
	auditChange auditClass = iota // tokens, secrets, settings, groups, masters and drains; never expires
	auditWork                     // applications, drivers, executors and the comings and goings of workers
	auditDenial
)

func auditClassOf(l *model.AuditLine) auditClass {
	job, _, _ := strings.Cut(l.Object, "/")
	_, err := model.JobID(job).Number()
	aboutJob := err == nil
	aboutItself := l.Object == l.Principal // a worker registers or leaves
	switch {
	case l.Refused():
		return auditDenial
	case aboutJob, aboutItself, l.Action == "spark secret": // a script may fetch that for each job
		return auditWork
	case l.Action == "read submission": // its object may be a schedule
		return auditWork
	}
	return auditChange
}

func (c auditClass) limit() int {
	return [...]int{
		auditChange: model.MaxAuditChanges,
		auditWork:   model.MaxAuditWork,
		auditDenial: model.MaxAuditDenials,
	}[c]
}

// auditQuotaKey identifies the quota that l counts against. No key is a prefix of another.
func auditQuotaKey(l *model.AuditLine) []byte {
	owner := l.Owner()
	return fmt.Appendf(nil, "%d %d %s", auditClassOf(l), len(owner), owner)
}

// recordAudit appends the given lines. The proposer must truncate client-supplied text; an
// oversized line rejects the whole command.
func (t *tx) recordAudit(p *replogv1.RecordAudit) error {
	if n := len(p.GetLines()); n == 0 || n > model.MaxAuditLines {
		return reject(model.RejectInvalid, "%d audit lines in one command: must be 1 to %d", n, model.MaxAuditLines)
	}
	for _, l := range p.GetLines() {
		if err := checkAuditLine(codec.AuditFromProto(l)); err != nil {
			return reject(model.RejectInvalid, "%v", err)
		}
	}
	for _, l := range p.GetLines() {
		line := codec.AuditFromProto(l)
		line.Index = t.index
		t.addAudit(line)
	}
	return nil
}

func checkAuditLine(l *model.AuditLine) error {
	for _, s := range []string{l.Principal, l.Credential, l.From, l.Action} {
		if len(s) > model.MaxNameBytes {
			return fmt.Errorf("%w: audit line: a name has %d bytes, the limit is %d",
				model.ErrInvalid, len(s), model.MaxNameBytes)
		}
	}
	switch {
	case len(l.Object) > model.MaxReasonBytes || len(l.Reason) > model.MaxReasonBytes:
		return fmt.Errorf("%w: audit line: object or reason has more than %d bytes",
			model.ErrInvalid, model.MaxReasonBytes)
	case l.Outcome != model.AuditOK && l.Outcome != model.AuditRefused:
		return fmt.Errorf("%w: audit line: outcome %q, want %s or %s",
			model.ErrInvalid, l.Outcome, model.AuditOK, model.AuditRefused)
	case l.Count < 0 || l.Wall < 0 || l.Wall > maxWall || l.Action == "":
		return fmt.Errorf("%w: audit line: count %d, wall clock %d, action %q",
			model.ErrInvalid, l.Count, l.Wall, l.Action)
	}
	return nil
}

// auditLine records a successful mutation.
func (t *tx) auditLine(c *replogv1.Command, action, object string) {
	t.addAudit(&model.AuditLine{
		Index: t.index, Wall: c.GetWall(),
		Principal: c.GetPrincipal(), Credential: c.GetCredential(), From: c.GetFrom(),
		Action: action, Object: object, Outcome: model.AuditOK,
	})
}

// addAudit appends a line, and removes those beyond its quota and some that have expired.
func (t *tx) addAudit(l *model.AuditLine) {
	t.audited = append(t.audited, *l)
	quota := auditQuotaKey(l)
	for n := t.insertAudit(l); n > auditClassOf(l).limit(); n-- {
		var oldest uint64
		t.auditByQuota.walkPrefix(quota, func(_ string, seq uint64) bool {
			oldest = seq
			return false
		})
		t.dropAudit(numKey(oldest))
	}
	// Two for each new line shrink the log, and a master with a wrong clock cannot empty it.
	for range 2 {
		key, wall, ok := t.auditExpiring.first()
		if !ok || t.wall-wall <= model.AuditRetentionMs {
			return
		}
		t.dropAudit(key)
	}
}

// insertAudit appends a line, and returns how many now count against its quota.
func (t *tx) insertAudit(l *model.AuditLine) int {
	t.seq++
	key, quota := numKey(t.seq), auditQuotaKey(l)
	t.audit.insert(key, l)
	if auditClassOf(l) != auditChange {
		t.auditExpiring.put(key, l.Wall)
	}
	n, _ := t.auditCounts.get(quota)
	t.auditCounts.put(quota, n+1)
	t.auditByQuota.put(append(quota, key...), t.seq)
	return n + 1
}

func (t *tx) dropAudit(key []byte) {
	l, _ := t.audit.get(key)
	quota := auditQuotaKey(l)
	if n, _ := t.auditCounts.get(quota); n > 1 {
		t.auditCounts.put(quota, n-1)
	} else {
		t.auditCounts.remove(quota)
	}
	t.auditByQuota.remove(append(quota, key...))
	t.auditExpiring.remove(key)
	t.audit.remove(key)
}

// checkAudit checks the audit log's quotas and indexes.
func (c *checker) checkAudit() {
	counts, expiring := map[string]int{}, 0
	c.s.audit.tree.walk(func(key string, en *entry[model.AuditLine]) bool {
		l, quota := en.rec, auditQuotaKey(en.rec)
		if l.Index > c.s.index {
			c.bad("audit line has unapplied index %d", l.Index)
		}
		counts[string(quota)]++
		if counts[string(quota)] > auditClassOf(l).limit() {
			c.bad("audit quota %q is exceeded", quota)
		}
		if _, indexed := c.s.auditByQuota.tree.get(append(quota, key...)); !indexed {
			c.bad("audit line at index %d is not indexed", l.Index)
		}
		if auditClassOf(l) != auditChange {
			expiring++
		}
		return true
	})
	c.s.auditCounts.tree.walk(func(quota string, n int) bool {
		if n != counts[quota] {
			c.bad("audit quota %q has %d lines, but counts %d", quota, counts[quota], n)
		}
		return true
	})
	if c.s.auditCounts.n != len(counts) || c.s.auditByQuota.n != c.s.audit.n || c.s.auditExpiring.n != expiring {
		c.bad("the audit log's indexes differ from its %d lines", c.s.audit.n)
	}
}
