package model

// MaxRemovals is the number of names whose latest removal the cluster remembers.
const MaxRemovals = 10_000

// Removal is the replicated record of the latest removal of a user. It separates what was done under the name
// before, perhaps by a thief, from what its next holder does (ADR 0038).
type Removal struct {
	User string
	// Generation is higher than that of every earlier removal of any user. It derives from the wall clock, so that
	// a restored cluster does not repeat one that its workers have seen.
	Generation int64
	// LastApp and LastDriver are the highest numbers that were in use.
	LastApp, LastDriver uint64
}

// Covers reports whether a job of the user was submitted before the removal.
func (r *Removal) Covers(work JobID) bool {
	last := r.LastApp
	if IsDriver(work) {
		last = r.LastDriver
	}
	number, err := work.Number()
	return err == nil && number <= last
}

// RemovedReason is the reason for killing the work of a removed user.
func RemovedReason(user string) string { return "user " + user + " was removed" }
