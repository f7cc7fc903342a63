package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// This file keeps the explanation of a busy cluster to about three sentences: who holds what the job needs, what
// the scheduler does about it, and what would help. The other reasons are details, which only JSON shows.

// markDetails sets Detail on the reasons that add little to the others.
func markDetails(reasons []api.WhyReason) {
	for i := range reasons {
		r := &reasons[i]
		follows := func(codes ...api.WhyCode) bool {
			return slices.ContainsFunc(reasons[:i], func(earlier api.WhyReason) bool {
				return earlier.Profile == r.Profile && slices.Contains(codes, earlier.Code)
			})
		}
		superseded := map[api.WhyCode]bool{
			api.WhyAhead:        i > 0,
			api.WhyLeftOver:     follows(api.WhyBusy),
			api.WhyBusy:         follows(api.WhyDriverHeadroom, api.WhyGang),
			api.WhyNoPreemption: follows(api.WhyReserved) && !strings.HasSuffix(r.Text, textIsStream),
		}
		r.Detail = r.Detail || superseded[r.Code]
	}
}

// remedy says what would help a job that waits because of other jobs. Every other reason names its own remedy.
func (x *Explainer) remedy(j *model.Job, reasons []api.WhyReason) string {
	if slices.ContainsFunc(reasons, func(r api.WhyReason) bool { return r.Code == api.WhyPreempting }) {
		return "there is nothing to do, because Hearth makes room by itself"
	}
	for i := range reasons {
		r := &reasons[i]
		if r.Never {
			continue
		}
		if command := raiseCommand(j.Tenant(), r); command != "" {
			return x.waitOr(j, r, reasons, "ask an operator to run `"+command+"`")
		}
		if r.Code == api.WhyBusy || r.Code == api.WhyGang {
			return x.waitOr(j, r, reasons, x.wayToFit(j, r, reasons))
		}
		if r.Code == api.WhyWithheld {
			return "wait for that job to start, or " + x.wayToFree(j, r, reasons)
		}
		if r.Code == api.WhyDriverHeadroom && len(r.Holders) > 0 {
			return x.waitOr(j, r, reasons, x.wayToFree(j, r, reasons))
		}
	}
	return ""
}

// waitOr offers an action as the alternative to waiting for the holders of r.
func (x *Explainer) waitOr(j *model.Job, r *api.WhyReason, all []api.WhyReason, action string) string {
	if len(r.Holders) == 1 && r.Holders[0].ID == string(x.listed(j).ID) {
		return "no other job is in its way, so if it needs more, " + action
	}
	if j.Live[r.Profile] > 0 {
		return "the job keeps running, and grows when other jobs end"
	}
	ahead := ""
	if i := slices.IndexFunc(all, func(r api.WhyReason) bool { return r.Code == api.WhyAhead }); i >= 0 {
		ahead = fmt.Sprintf(" (%s ahead of this one)", isAre(int(all[i].Have), "waiting job"))
	}
	return fmt.Sprintf("wait for running jobs to end%s, or %s", ahead, action)
}

// raiseCommand returns the command that raises the limit of r by what is missing, or "" if r is not such a limit.
func raiseCommand(t model.Tenant, r *api.WhyReason) string {
	if !plainName.MatchString(t.User) { // an operator may paste the command into a shell
		t.User = "NAME"
	}
	value := fmt.Sprint(r.Limit + r.Missing)
	if r.Resource == api.ResourceMemory {
		value = model.FormatMemory(r.Limit + r.Missing)
	}
	return map[api.WhyCode]string{
		api.WhyUserCap:     fmt.Sprintf("hearth settings set user.%s.max_%s=%s", t.User, noun(r.Resource), value),
		api.WhyQueueCap:    fmt.Sprintf("hearth queue set %s --max-%s %s", t.Queue, noun(r.Resource), value),
		api.WhyMaxDrivers:  "hearth settings set max_drivers=" + value,
		api.WhyDriverShare: "hearth settings set driver_share=0",
	}[r.Code]
}

// wayToFit returns the action that most likely gets a job the capacity that r shows as taken.
func (x *Explainer) wayToFit(j *model.Job, r *api.WhyReason, reasons []api.WhyReason) string {
	n := needOf(j, r.Profile)
	sizedByFlags := r.Profile == model.ProfileDefault && j.HistoryOf == ""
	if !sizedByFlags || n.gang > 1 || j.Live[r.Profile] > 0 {
		return x.wayToFree(j, r, reasons)
	}
	again, unset := "submit it again", "without `--executor-cores`"
	if x.listed(j).Connect {
		again, unset = "run `hearth spark connect restart`", "with `-c spark.executor.cores=`"
	}
	if flag := x.smallerFlag(j, &n); flag != "" {
		return fmt.Sprintf("%s with `%s`, which fits now", again, flag)
	}
	namedCores := j.Spec.Kind == model.KindSpark && !j.Spec.Profile.Resizable() && n.cores > 1
	hearthWouldChoose := len(n.resources) == 0 && x.settings.SparkDefaults["spark.executor.cores"] == ""
	if namedCores && hearthWouldChoose && x.anyYields(j, r.Holders) {
		return again + " " + unset + ", so that Hearth may start smaller executors"
	}
	return x.wayToFree(j, r, reasons)
}

// anyYields reports whether the policy and the queues let j preempt an executor of another of the holders.
func (x *Explainer) anyYields(j *model.Job, list []api.WhyHolder) bool {
	priority := x.settings.Queue(j.Spec.QueueName()).Priority
	return x.settings.Preempts() && slices.ContainsFunc(x.rivals(j, list), func(a *model.Job) bool {
		return a.Spec.Kind == model.KindSpark && !fairshare.Exempt(a, x.settings.Queue(a.Spec.QueueName()), priority)
	})
}

// wayToFree returns the action that frees capacity, or adds some. Users can stop only their own jobs, and a kill
// cannot be undone, so it is advised only if j would then start. Jobs that are ahead of j could take its place.
func (x *Explainer) wayToFree(j *model.Job, r *api.WhyReason, reasons []api.WhyReason) string {
	var ahead int64
	if i := slices.IndexFunc(reasons, func(r api.WhyReason) bool { return r.Code == api.WhyAhead }); i >= 0 {
		ahead = reasons[i].Have
	}
	if !j.IsDriver() { // a pass places drivers first
		ahead += int64(len(x.waitingDrivers().first))
	}
	for _, h := range r.Holders {
		if h.User != j.Tenant().User || h.ID == string(x.listed(j).ID) {
			continue
		}
		// The holder of a reservation is the job that is ahead, and the capacity is free already.
		helps := r.Code == api.WhyWithheld && ahead <= 1
		if r.Code != api.WhyWithheld && ahead == 0 {
			helps = x.fitsWithout(j, r.Profile, model.JobID(h.ID))
		}
		if helps {
			return fmt.Sprintf("stop %s with `hearth kill %s`", textName(h.Name), h.ID)
		}
	}
	return "ask an operator for more workers"
}

// smallerFlag returns one flag with which a process of j would fit on a worker now, or "". It never suggests less
// than half of the memory, because the job would probably fail.
func (x *Explainer) smallerFlag(j *model.Job, n *need) string {
	f := x.fitFor(n, x.requesterOf(j))
	prefix, leastMiB := "--", int64(1)
	if n.spark {
		prefix, leastMiB = "--"+n.what+"-", model.MinHeapMiB
	}
	const stepMiB = 256
	heapMiB := (f.lessMemoryMiB - n.overhead.MiB()) / stepMiB * stepMiB
	switch {
	case f.fewerCores > 0 && !j.Spec.Profile.Elastic(): // an Elastic profile's need is already that of one task
		return fmt.Sprintf("%scores %d", prefix, f.fewerCores)
	case heapMiB >= leastMiB && 2*f.lessMemoryMiB >= n.memoryMiB:
		return prefix + "memory " + model.FormatMemory(heapMiB)
	}
	return ""
}
