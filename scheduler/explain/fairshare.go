package explain

import (
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
)

// fractions holds a fraction of the cluster's cores, of its memory and of each named resource.
type fractions []float64

// add adds k*o to f.
func (f fractions) add(k float64, o fractions) {
	for i := range f {
		f[i] += k * o[i]
	}
}

func (f fractions) times(k float64) fractions {
	out := make(fractions, len(f))
	out.add(k, f)
	return out
}

// claimant is a queue or a user in a queue.
type claimant struct {
	weight float64
	want   fractions
	got    float64 // the granted part of want, from 0 to 1
}

func (c *claimant) share() float64 { return c.got * slices.Max(c.want) }

// divide returns the fair shares of the named queues, and sets those of their users. It divides the
// cluster by priority and weight, and then each queue's part equally. It ignores executor sizes,
// labels and the policy, so the scheduler's result can differ.
func (c *census) divide(names []string) []float64 {
	resources := slices.Sorted(maps.Keys(c.total.Resources))
	left := c.fractions(c.total, resources)
	byUser := make(map[string]fractions)
	members := make([][]*claimant, len(names))
	users := make([][]string, len(names))
	for i, name := range names {
		users[i] = slices.Sorted(maps.Keys(c.queues[name]))
		for _, user := range users[i] {
			l := c.queues[name][user]
			want := c.fractions(l.used.Plus(1, l.usable), resources)
			want = want.times(1 / max(slices.Max(want), 1)) // a long backlog must not outweigh the other users
			members[i] = append(members[i], &claimant{weight: 1, want: want})
			if byUser[user] == nil {
				byUser[user] = left.times(0)
			}
			byUser[user].add(1, want)
		}
	}
	queues, byPriority := make([]*claimant, len(names)), make(map[int][]*claimant)
	for i, name := range names {
		q, want := c.settings.Queue(name), left.times(0)
		for j, m := range members[i] {
			m.want = m.want.times(c.allowed(byUser[users[i][j]], c.settings.UserLimit(users[i][j])))
			want.add(1, m.want)
		}
		queues[i] = &claimant{weight: float64(q.Weight), want: want.times(c.allowed(want, q.Limit()))}
		byPriority[q.Priority] = append(byPriority[q.Priority], queues[i])
	}
	for _, priority := range slices.Backward(slices.Sorted(maps.Keys(byPriority))) {
		fill(left, byPriority[priority])
	}
	shares := make([]float64, len(names))
	for i, q := range queues {
		shares[i] = q.share()
		// The users' mix of resources differs from that of the queue's demand, so they may also take
		// what is left over, as long as the queue's share does not grow.
		part := q.want.times(q.got)
		for r := range part {
			part[r] = min(part[r]+left[r], shares[i])
		}
		fill(part, members[i])
		for j, m := range members[i] {
			c.queues[names[i]][users[i][j]].fairShare = m.share()
		}
	}
	return shares
}

func (c *census) fractions(a model.Amount, resources []string) fractions {
	f := fractions{
		float64(a.Cores) / float64(max(c.total.Cores, 1)),
		float64(a.MemoryMiB) / float64(max(c.total.MemoryMiB, 1)),
	}
	for _, name := range resources {
		f = append(f, float64(a.Resources[name])/float64(c.total.Resources[name]))
	}
	return f
}

// allowed returns the part of want that is within a limit, from 0 to 1.
func (c *census) allowed(want fractions, l model.Limit) float64 {
	part := 1.0
	for i, most := range c.fractions(model.Amount{Cores: l.Cores, MemoryMiB: l.MemoryMiB}, nil) {
		if most > 0 && want[i] > most {
			part = min(part, most/want[i])
		}
	}
	return part
}

// fill divides left by progressive filling (Ghodsi et al., NSDI 2011): dominant shares grow in
// proportion to the weights until a claimant is satisfied or a resource that it needs runs out. It
// subtracts what it grants from left.
func fill(left fractions, claimants []*claimant) {
	done := func(c *claimant) bool {
		for i, want := range c.want {
			if want > 0 && left[i] <= 0 {
				return true
			}
		}
		return c.got >= 1 || slices.Max(c.want) == 0
	}
	// Each round satisfies a claimant or exhausts a resource.
	for active := slices.Clone(claimants); ; {
		active = slices.DeleteFunc(active, done)
		if len(active) == 0 {
			return
		}
		rate, step, scarce := left.times(0), math.Inf(1), 0
		for _, c := range active {
			rate.add(c.weight/slices.Max(c.want), c.want)
		}
		for i := range rate {
			if rate[i] > 0 && left[i]/rate[i] < step {
				step, scarce = left[i]/rate[i], i
			}
		}
		for _, c := range active {
			got := min(c.got+step*c.weight/slices.Max(c.want), 1)
			left.add(c.got-got, c.want)
			c.got = got
		}
		if !slices.ContainsFunc(active, func(c *claimant) bool { return c.got == 1 }) {
			left[scarce] = 0 // a rounding error must not keep the loop going
		}
	}
}
