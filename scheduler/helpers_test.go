package scheduler

import (
	"math"
	"regexp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// AssignCores distributes cores over workers in the given order and returns the number assigned to
// each, like Spark's Master.scheduleExecutorsOnWorkers. Each worker should fit at least one
// executor.
func AssignCores(workers []model.Free, d Demand) []int {
	var a assignment
	a.reset(&d, math.MaxInt)
	for i := range workers {
		if !a.offer(int32(i), &workers[i]) {
			break
		}
	}
	a.finish()
	cores := make([]int, len(workers))
	for _, s := range a.shares {
		cores[s.ref] = s.steps * d.step()
	}
	return cores
}

// driversIn returns the drivers at the front of a plan. In these tests, only their IDs begin with "d" and a digit.
func driversIn(plan []model.Placement) []model.Placement {
	n := 0
	for n < len(plan) && driverID.MatchString(string(plan[n].Job)) {
		n++
	}
	return plan[:n]
}

var driverID = regexp.MustCompile(`^d\d`)

// executorsIn returns the rest of the plan, so a driver that follows an executor fails the test.
func executorsIn(plan []model.Placement) []model.Placement { return plan[len(driversIn(plan)):] }

// Plan runs one pass with a new Index.
func Plan(v View, opt Options) []model.Placement { return NewIndex().Pass(v, Changes{}, opt) }

// Take assigns d to workers and deducts it from the pool. It appends the shares to into, in
// executor ID order, and returns the result.
func (p *Pool) Take(d Demand, into []Share) []Share {
	shares, _ := p.assign(&d, math.MaxInt, nil, nil)
	for _, s := range shares {
		share := p.share(&d, s)
		for range share.Executors {
			if addrs, _ := p.charge(share.at, share.Cores, &d.Profile); addrs != nil {
				share.Addresses = append(share.Addresses, addrs)
			}
		}
		p.reindex(share.at)
		into = append(into, share)
	}
	return into
}

// Give returns a share obtained from Take to the pool.
func (p *Pool) Give(share Share, prof model.Profile) {
	s := &p.slots[share.at]
	s.free[dimCores] += int32(share.Executors * share.Cores)
	s.free[dimMemory] += int32(share.Executors) * int32(prof.MemoryMiB)
	for _, addrs := range share.Addresses {
		used := p.ownUsed(s)
		for name, list := range addrs {
			used[name] = slices.DeleteFunc(used[name], func(a string) bool { return slices.Contains(list, a) })
		}
	}
	p.reindex(share.at)
}
