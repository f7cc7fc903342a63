package api

import "github.com/hearthd/hearth/model"

// QueuesView is the output of `hearth queue list`. It is computed on demand.
type QueuesView struct {
	Version   int                    `json:"version"`
	Staleness Staleness              `json:"staleness"`
	Policy    model.SchedulingPolicy `json:"policy"`
	Total     AmountView             `json:"total"` // offered by schedulable workers
	Queues    []QueueView            `json:"queues"`
	// Demand is the waiting work that more workers would start, the largest count first. It has at most
	// MaxPageBytes, and OmittedDemand sums the counts of the rest.
	Demand        []DemandView `json:"demand"`
	OmittedDemand int          `json:"omitted_demand"`
}

// QueueView is one queue. model.Queue documents its options.
type QueueView struct {
	Name          string     `json:"name"`
	Weight        int        `json:"weight"`
	Priority      int        `json:"priority"`
	MaxCores      int        `json:"max_cores"`
	MaxMemoryMiB  int64      `json:"max_memory_mib"`
	AllowedUsers  []string   `json:"allowed_users"` // anyone may submit if both lists are empty
	AllowedGroups []string   `json:"allowed_groups"`
	Preemptible   bool       `json:"preemptible"`
	Load          LoadView   `json:"load"`
	Users         []UserView `json:"users"` // those with work in the queue
}

// UserView is one user in a queue. The limits apply to the user's total in all queues.
type UserView struct {
	Name         string   `json:"name"`
	MaxCores     int      `json:"max_cores"`
	MaxMemoryMiB int64    `json:"max_memory_mib"`
	Load         LoadView `json:"load"`
}

// LoadView is what a queue or a user holds and waits for.
type LoadView struct {
	// Share is the largest fraction of any resource allocated, from 0 to 1. FairShare is the same for Entitlement.
	Share     float64 `json:"share"`
	FairShare float64 `json:"fair_share"`
	// Entitlement is what is due by priority and weight, given everyone's demand and limits.
	Entitlement AmountView `json:"entitlement"`
	Allocated   AmountView `json:"allocated"`
	Used        UsedView   `json:"used"`
	// Waiting is the unmet demand. It omits applications without a target or a core limit, which set
	// WantsAll instead. It names at most model.MaxResourceNames resources, plus those that workers offer.
	Waiting  AmountView `json:"waiting"`
	WantsAll bool       `json:"wants_all"`
	// RunningJobs and WaitingJobs count the jobs that have a process, or wait for a first one.
	RunningJobs int `json:"running_jobs"`
	WaitingJobs int `json:"waiting_jobs"`
}

// AmountView is a model.Amount.
type AmountView struct {
	Cores     int            `json:"cores"`
	MemoryMiB int64          `json:"memory_mib"`
	Resources map[string]int `json:"resources,omitempty"`
}

// DemandView counts the waiting executors and drivers of one size that require the same labels.
type DemandView struct {
	Size    AmountView        `json:"size"`
	Require map[string]string `json:"require,omitempty"`
	Count   int               `json:"count"`
}
