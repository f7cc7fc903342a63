//go:build month && linux

package month

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

const (
	week = 7 // days
	// firstCensus is the day after which the stores must be full.
	firstCensus = days - 2*week
	// tolerance is the weekly growth that counts as noise. A store that never forgets grows by a quarter in
	// the last week.
	tolerance = 0.02
)

// limits returns the bounds of the stores that a month does not fill. docs/internals/store-sizes.md lists them.
func limits() census {
	const (
		workers, tombstones = 4, 10_000
		tenantsPerDay       = teamSize + 1
		// everUsers counts everybody who has been on the team, which replaces a person each week.
		everUsers = teamSize + days/week + 1
		// Each person has a share of the audit log, and so do their drivers, the operator and the masters.
		auditOwners = 2*everUsers + 2
		auditLines  = auditOwners*model.MaxAuditWork + model.MaxAuditChanges
		// The number of named jobs levels off below this. The web UI's snapshot may hold a second copy of each.
		namedJobs = 2 * teamSize
		// The charts have three rings of a day's slots. They fill slowly here, because they are written twice a day.
		chartHoldings = 3 * (24*12 + 1) * 8
	)
	return census{
		"fsm.state.requests":             model.MaxCachedResults,
		"fsm.state.reqOrder":             model.MaxCachedResults,
		"fsm.stores.results":             2 * model.MaxCachedResults, // the results and their owners
		"fsm.cachedResult.result":        model.MaxCachedResults * model.MaxCachedResultBytes,
		"fsm.state.audit":                auditLines,
		"fsm.state.auditByQuota":         auditLines,
		"fsm.state.auditExpiring":        auditLines,
		"fsm.state.auditCounts":          2 * auditOwners, // for work and for changes
		"fsm.state.tokens":               model.MaxTokens,
		"fsm.state.uids":                 everUsers + 1, // and the operator; a UID is never given to another name
		"fsm.state.ledger":               model.UsageRetentionDays * tenantsPerDay,
		"fsm.state.ledgerDays":           model.UsageRetentionDays,
		"model.NamedJob.Runs":            2 * namedJobs * model.MaxRuns,
		"model.NamedJob.DueSpans":        2 * namedJobs * model.MaxDueSpans,
		"stats.slot.Queues":              chartHoldings,
		"stats.slot.Users":               chartHoldings,
		"reconcile.Table.tombstones":     workers * tombstones,
		"reconcile.Table.tombstoneOrder": workers * tombstones,
	}
}

// exercised returns stores that the team must fill, or the test would prove nothing about them. Their names
// also show that the census reaches each component.
func exercised() []string {
	return []string{
		"fsm.state.history", "fsm.state.gone", "outlier.Detector.users", "preempt.Planner.waits",
		"uploads.Store.files", "fetch.Cache.checks", "series of hearth_user_share",
		"fsm.state.namedJobs", "model.NamedJob.Events", "model.Schedule.Submission",
		"model.HistoryRecord.Submission", "series of hearth_job_last_success_timestamp_seconds", "stats.Store.jobs",
		"files in master/archive", "files in master/uploads", "files in work/app-*", "files in work/artifacts",
	}
}

// checkLevels reports each store that exceeds its limit or, if it has none, is larger than a week earlier on
// each of the last seven days. It logs the sizes at the end of each week.
func checkLevels(t *testing.T, midnights []census) {
	peaks := census{}
	for _, c := range midnights {
		for store, size := range c {
			peaks[store] = max(peaks[store], size)
		}
	}
	for _, store := range slices.Concat(exercised(), slices.Collect(maps.Keys(limits()))) {
		if peaks[store] == 0 {
			t.Errorf("%s is always empty: follow its renaming here, or make the team use it", store)
		}
	}
	var table strings.Builder
	for _, store := range slices.Sorted(maps.Keys(peaks)) {
		var sizes []int
		for _, c := range midnights {
			sizes = append(sizes, c[store])
		}
		limit, limited := limits()[store]
		switch {
		case limited && peaks[store] > limit:
			t.Errorf("%s has %d entries, and its limit is %d", store, peaks[store], limit)
		case !limited && stillGrows(sizes):
			t.Errorf("%s does not level off; its sizes after days %d to %d were %v", store, firstCensus, days, sizes)
		}
		if peaks[store] > 0 {
			fmt.Fprintf(&table, "%7d %7d %7d  %s\n", sizes[0], sizes[week], sizes[2*week], store)
		}
	}
	t.Logf("entries after days %d, %d and %d:\n%s", firstCensus, firstCensus+week, days, &table)
}

func stillGrows(sizes []int) bool {
	for i := len(sizes) - week; i < len(sizes); i++ {
		if float64(sizes[i]) <= float64(sizes[i-week])*(1+tolerance) {
			return false
		}
	}
	return true
}
