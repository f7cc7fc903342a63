package simulate

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hearthd/hearth/model"
)

const maxGroupWorkers = 100_000

// WorkerGroup is a number of equal workers.
type WorkerGroup struct {
	Count, Cores int
	MemoryMiB    int64
}

// ParseWorkerGroup parses COUNTxCORES or COUNTxCORESxMEMORY, such as 8x16x64g.
func ParseWorkerGroup(text string) (WorkerGroup, error) {
	count, size, _ := strings.Cut(text, "x")
	cores, memory, hasMemory := strings.Cut(size, "x")
	g := WorkerGroup{MemoryMiB: model.MaxMemoryMiB} // so that only cores matter
	var errs [3]error
	g.Count, errs[0] = model.ParseInt(count)
	g.Cores, errs[1] = model.ParseInt(cores)
	if hasMemory {
		g.MemoryMiB, errs[2] = model.ParseMemory(memory)
	}
	inRange := g.Count >= 1 && g.Count <= maxGroupWorkers && g.Cores >= 1 && g.MemoryMiB >= 1
	if errors.Join(errs[:]...) != nil || !inRange {
		return g, fmt.Errorf("%q: must be COUNTxCORES[xMEMORY] with 1 to %d workers, such as 8x16x64g",
			text, maxGroupWorkers)
	}
	return g, nil
}

// places returns how many processes of rec fit on idle workers.
func places(groups []WorkerGroup, rec record) (n int) {
	for _, g := range groups {
		n += g.Count * min(g.Cores/rec.cores, int(g.MemoryMiB/rec.memoryMiB))
	}
	return n
}

func (r *replay) addWorkers(groups []WorkerGroup) error {
	for _, g := range groups {
		for range g.Count {
			id := fmt.Sprint("w", len(r.workers)+1)
			offer := model.Offer{Hostname: id, GRPCAddr: id + ":1", Cores: g.Cores, MemoryMiB: g.MemoryMiB}
			if err := r.addWorker(id, offer); err != nil {
				return fmt.Errorf("worker %s: %w", id, err)
			}
			r.out.Cores += g.Cores
		}
	}
	return nil
}
