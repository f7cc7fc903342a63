package config

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/hearthd/hearth/model"
)

func sharingKeys(s *model.Settings) []key {
	return []key{
		{
			section: "cluster", name: "policy",
			usage: "fifo (submission order) or fair (share by queue and by user, and preempt)",
			value: enumValue((*string)(&s.Policy), string(model.PolicyFIFO), string(model.PolicyFair)),
		},
		{
			section: "cluster", name: "preempt_after",
			usage: "how long work waits before the fair policy preempts for it; 0 disables preemption",
			value: msValue(&s.PreemptAfterMs, model.MaxPreemptMs),
		},
		{
			section: "cluster", name: "preempt_grace", usage: "how long a preempted executor has to exit",
			value: msValue(&s.PreemptGraceMs, model.MaxPreemptMs),
		},
		{
			section: "cluster", name: model.SettingSparkOverhead,
			usage: "allocate Spark's memory overhead besides its heap: on, off, or auto (on with the fair policy)",
			value: enumValue(&s.SparkOverhead, model.OverheadAuto, model.OverheadOn, model.OverheadOff),
		},
		{
			section: "cluster", name: "user_cores",
			usage: "maximum cores of a user's executors and drivers; 0 means unlimited",
			value: intValue(&s.UserCores, 0, model.MaxTotalCores),
		},
		{
			section: "cluster", name: "user_memory",
			usage: "maximum memory of a user's executors and drivers; 0 means unlimited",
			value: memoryValue(&s.UserMemoryMiB),
		},
		{
			section: "cluster", name: "user_waiting",
			usage: "maximum number of a user's waiting jobs, and of their schedules; 0 means unlimited",
			value: intValue(&s.UserWaiting, 0, math.MaxInt32),
		},
		{
			section: "cluster", name: "user_waiting_size",
			usage: "maximum memory on a master for a user's active jobs and schedules; 0 means unlimited",
			value: memoryValue(&s.UserWaitingMiB),
		},
	}
}

// queueKeys binds the keys of a queue block to q.
func queueKeys(q *model.Queue) []key {
	section := "cluster.queue." + q.Name
	return []key{
		{
			section: section, name: model.OptionWeight, usage: "share relative to other queues of the same priority",
			value: intValue(&q.Weight, 1, model.MaxQueueWeight),
		},
		{
			section: section, name: model.OptionPriority, usage: "queues of higher priority are served first",
			value: intValue(&q.Priority, -model.MaxQueuePriority, model.MaxQueuePriority),
		},
		{
			section: section, name: model.OptionMaxCores, usage: "maximum cores in the queue; 0 means unlimited",
			value: intValue(&q.MaxCores, 0, model.MaxTotalCores),
		},
		{
			section: section, name: model.OptionMaxMemory, usage: "maximum memory in the queue; 0 means unlimited",
			value: memoryValue(&q.MaxMemoryMiB),
		},
		{
			section: section, name: model.OptionUsers, usage: "users who may submit to the queue (default: anyone)",
			value: namesValue(&q.Users),
		},
		{
			section: section, name: model.OptionPreemptible, usage: "whether the queue's executors can be preempted",
			value: scalarValue("bool", func(s string) error {
				var preemptible bool
				err := boolValue(&preemptible).set([]string{s})
				q.Protected = !preemptible
				return err
			}, func() string { return strconv.FormatBool(!q.Protected) }),
		},
	}
}

// userKeys binds the keys of a user block to u.
func userKeys(u *model.UserLimits) []key {
	section := "cluster.user." + u.Name
	cores := intValue(&u.MaxCores, 0, model.MaxTotalCores)
	cores.text = func() string { return "" } // the default is user_cores
	return []key{
		{
			section: section, name: model.OptionMaxCores, usage: "overrides user_cores for one user",
			value: cores,
		},
		{
			section: section, name: model.OptionMaxMemory, usage: "overrides user_memory for one user",
			value: memoryValue(&u.MaxMemoryMiB),
		},
	}
}

// object applies a queue or user block of the cluster section.
func (l *loader) object(path string, block *hclsyntax.Block) {
	source, field := at(path, block.TypeRange.Ptr()), "cluster."+block.Type
	if len(block.Labels) != 1 {
		l.bad(source, field, "", "must have one name, as in "+block.Type+` "NAME" { ... }`)
		return
	}
	name, s := block.Labels[0], l.cluster
	if _, twice := l.sources[field+"."+name]; twice {
		l.bad(source, field, name, "duplicate block")
		return
	}
	l.sources[field+"."+name] = source
	read := func(keys []key) {
		inner := loader{keys: keys, sources: l.sources}
		inner.section(path, keys[0].section, block.Body)
		l.problems = append(l.problems, inner.problems...)
	}
	var err error
	if block.Type == "queue" {
		q := s.Queue(name)
		read(queueKeys(&q))
		if err = q.Validate(); err == nil {
			s.Queues = append(s.Queues, q)
			slices.SortFunc(s.Queues, func(a, b model.Queue) int { return cmp.Compare(a.Name, b.Name) })
		}
	} else {
		u := model.UserLimits{Name: name, MaxCores: model.Inherit, MaxMemoryMiB: model.Inherit}
		read(userKeys(&u))
		if err = u.Validate(); err == nil {
			s.Users = append(s.Users, u)
			slices.SortFunc(s.Users, func(a, b model.UserLimits) int { return cmp.Compare(a.Name, b.Name) })
		}
	}
	if err != nil {
		l.bad(source, field, "", err.Error())
	}
}
