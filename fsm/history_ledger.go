package fsm

import (
	"fmt"
	"iter"

	"github.com/hearthd/hearth/model"
)

// This file implements the usage ledger. See docs/internals/adr/0024-job-history.md.

// DayMs is the length of the day of a model.UsageRecord.
const DayMs = 24 * 3600 * 1000

const (
	// maxLedgerTenants bounds the records of one day, because user names are self-declared without
	// authentication. One more record, named otherTenants, sums the rest.
	maxLedgerTenants = 500
	otherTenants     = "(other)" // not a valid queue name
)

func ledgerKey(r *model.UsageRecord) []byte {
	return []byte(string(numKey(uint64(r.Day))) + r.Queue + "\x00" + r.User)
}

func cloneUsageRecord(r *model.UsageRecord) *model.UsageRecord {
	c := *r
	return &c
}

// dailyUsage spreads u, the usage of e from its placement until tick, evenly over the days on which e ran. It
// skips the days before firstDay. tick is at the time wall: the cluster clock gives the duration, and the wall
// clock only the date.
func dailyUsage(e *model.Executor, u model.UsageSums, firstDay, tick, wall int64) iter.Seq2[int64, model.UsageSums] {
	return func(yield func(day int64, part model.UsageSums) bool) {
		elapsed := tick - e.PlacedTick
		// The earlier of two readings keeps one clock that is ahead from filling days in the future.
		start := max(0, min(e.PlacedWall, wall-elapsed))
		end := start + elapsed
		for at := max(start, end-model.UsageRetentionDays*DayMs, firstDay*DayMs); at < end; {
			ms := min(end-at, DayMs-at%DayMs)
			if !yield(at/DayMs, u.Between(at-start, at-start+ms, elapsed)) {
				return
			}
			at += ms
		}
	}
}

// recordUsage adds a process that has just terminated to the ledger.
func (t *tx) recordUsage(who model.Tenant, e *model.Executor) {
	for day, part := range dailyUsage(e, e.FinalUsage(), 0, t.tick, t.wall) {
		t.editUsageRecord(day, who).Add(part)
	}
	// Days are counted instead of compared with the date, so that a wrong clock cannot expire them all.
	for t.ledgerDays.n > model.UsageRetentionDays {
		day, _, _ := t.ledgerDays.first()
		t.ledgerDays.remove(day)
		for _, r := range t.ledger.collect(day) {
			t.ledger.remove(ledgerKey(r))
		}
	}
}

// editUsageRecord returns the writable record of a tenant on a day, and creates it if there is none.
func (t *tx) editUsageRecord(day int64, who model.Tenant) *model.UsageRecord {
	r := &model.UsageRecord{Day: day, Queue: who.Queue, User: who.User}
	if old, _ := t.ledger.edit(ledgerKey(r)); old != nil {
		return old
	}
	if n, _ := t.ledgerDays.get(numKey(uint64(r.Day))); n >= maxLedgerTenants {
		r.Queue, r.User = otherTenants, otherTenants
		if other, _ := t.ledger.edit(ledgerKey(r)); other != nil {
			return other
		}
	}
	t.addUsageRecord(r)
	return r
}

func (t *tx) addUsageRecord(r *model.UsageRecord) {
	day := numKey(uint64(r.Day))
	n, _ := t.ledgerDays.get(day)
	t.ledgerDays.put(day, n+1)
	t.ledger.insert(ledgerKey(r), r)
}

// SumsSoFar returns what an unfinished process has used since it started. Each sum may be model.Unmeasured.
type SumsSoFar func(*model.Executor) (cpuMs, usedMemoryMiBMs int64)

// Ledger visits the usage since the start of firstDay: the ledger's records, and then the usage of each unfinished
// process until tick, which is at the time wall. A day and tenant may be visited many times.
func (v *View) Ledger(firstDay, tick, wall int64, soFar SumsSoFar, visit func(model.UsageRecord)) {
	from := string(numKey(uint64(max(0, firstDay))))
	v.s.ledger.tree.m.Ascend(from, func(_ string, e *entry[model.UsageRecord]) bool {
		visit(*e.rec)
		return true
	})
	v.AllExecutors(func(e *model.Executor) bool {
		j, _ := v.Job(e.Job)
		who := j.Tenant()
		cpuMs, usedMemoryMiBMs := soFar(e)
		for day, part := range dailyUsage(e, e.UsageUntil(tick, cpuMs, usedMemoryMiBMs), firstDay, tick, wall) {
			visit(model.UsageRecord{Day: day, Queue: who.Queue, User: who.User, UsageSums: part})
		}
		return true
	})
}

// CountLedgerDays counts the days for which the ledger has records.
func (v *View) CountLedgerDays() int { return v.s.ledgerDays.n }

func (b *builder) addUsageRecord(r *model.UsageRecord) error {
	if _, ok := b.t.ledger.get(ledgerKey(r)); ok {
		return fmt.Errorf("usage of %q in queue %q on day %d %w", r.User, r.Queue, r.Day, errTwice)
	}
	b.t.addUsageRecord(r)
	return nil
}

func (c *checker) checkLedger() {
	indexed := 0
	c.s.ledgerDays.tree.walk(func(day string, want int) bool {
		n := 0
		c.s.ledger.walk([]byte(day), func(r *model.UsageRecord) bool {
			n++
			if r.Day < 0 {
				c.bad("ledger: negative day %d", r.Day)
			}
			if !validUsage(r.UsageSums) {
				c.bad("ledger: usage of %q on day %d is not valid: %+v", r.User, r.Day, r.UsageSums)
			}
			return true
		})
		indexed += n
		if n != want || n == 0 || n > maxLedgerTenants+1 {
			c.bad("ledger: day %x has %d records and counts %d; the limit is %d", day, n, want, maxLedgerTenants+1)
		}
		return true
	})
	if indexed != c.s.ledger.n || c.s.ledgerDays.n > model.UsageRetentionDays {
		c.bad("ledger: %d records, %d of them indexed, in %d days", c.s.ledger.n, indexed, c.s.ledgerDays.n)
	}
}

// validUsage reports whether no sum is negative, and the measured allocation is part of the whole.
func validUsage(u model.UsageSums) bool {
	return min(u.CPUMs, u.UsedMemoryMiBMs, u.MeasuredCoreMs, u.MeasuredMemoryMiBMs) >= 0 &&
		u.MeasuredCoreMs <= u.CoreMs && u.MeasuredMemoryMiBMs <= u.MemoryMiBMs
}
