package model

// Range of rendezvous ports. It lies below Linux's ephemeral ports.
const (
	GangPortFirst = 20000
	GangPorts     = 10000
)

// Gang is the latest attempt of a gang job. Hosts and Port are fixed at placement, so that every
// leader sends the same launch requests, even after a member has exited.
type Gang struct {
	Attempt int        // from 1; 0 before the first placement
	First   ExecutorID // of rank 0; the other ranks follow
	Hosts   []string   // by rank; replaced, never modified
	Port    int
	// Aborted is set from the time that a member fails, is lost or is killed, until all have exited.
	Aborted bool
	// Culprit is the member whose exit decides whether an aborted attempt uses a retry.
	Culprit ExecutorID
}

// Gang returns the latest attempt of a gang job, or nil for any other application.
func (j *Job) Gang() *Gang {
	if j.Batch == nil {
		return nil
	}
	return j.Batch.Gang
}

// Rank returns the rank of a member.
func (g *Gang) Rank(id ExecutorID) int { return int(id - g.First) }
