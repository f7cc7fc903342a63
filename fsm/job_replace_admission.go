package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// demand is processes that a job needs together in order to start.
type demand struct {
	what    string
	count   int
	profile model.Profile
	require map[string]string
}

func demandsOf(j *model.Job) []demand {
	s := &j.Spec
	first := demand{"its process", 1, s.Profile, s.Require}
	if gang := min(s.MinExecutors, model.Wanted(j, model.ProfileDefault)); gang > 1 {
		first.what, first.count = fmt.Sprintf("its gang of %d processes", gang), gang
	}
	if j.IsDriver() {
		first.what = "its driver"
	}
	if s.SparkSubmit && s.ExecutorProfile.MemoryMiB != 0 {
		return []demand{first, {"its executor", 1, s.ExecutorProfile.Smallest(), s.ExecutorRequire}}
	}
	return []demand{first}
}

// admitReplacement rejects a job that would kill an active one, and could not start even in an idle cluster.
func (t *tx) admitReplacement(j *model.Job) error {
	key := j.JobKey()
	old := append(firstValues(t.unfinished.now(), stagePrefix(key, stageActive), 1),
		firstValues(t.unfinished.now(), stagePrefix(key, stageReplacing), 1)...)
	if len(old) == 0 {
		return nil
	}
	problem := t.neverStarts(j.Tenant(), demandsOf(j))
	if problem == "" {
		return nil
	}
	return reject(model.RejectInvalid, "replace: the new job could not start, so %s was left alone: %s; "+
		"correct the job, or first run `hearth kill %[1]s`", old[0], problem)
}

// neverStarts says why the workers or a tenant's limits cannot meet the demands, or returns "".
func (t *tx) neverStarts(tenant model.Tenant, demands []demand) string {
	var total model.Amount
	for _, d := range demands {
		if problem := t.neverFits(d); problem != "" {
			return problem
		}
		total = total.Plus(d.count, d.profile.Amount(max(d.profile.Cores, 1)))
	}
	exceeds := func(scope, name string) string {
		return fmt.Sprintf("it needs %s, which exceeds the limit of %s %s", describeAmount(total), scope, name)
	}
	switch s := t.meta.settings; {
	case !s.UserLimit(tenant.User).Allows(model.Amount{}, total):
		return exceeds("user", tenant.User)
	case !s.Queue(tenant.Queue).Limit().Allows(model.Amount{}, total):
		return exceeds("queue", tenant.Queue)
	}
	return ""
}

// neverFits says why the workers in service could not meet a demand when idle, or returns "". Unlike hasRoom, it
// counts a worker that is briefly unschedulable. A cluster without workers runs nothing that needs protection.
func (t *tx) neverFits(d demand) string {
	present, labeled, room := false, false, 0
	t.workers.walk(nil, func(w *model.Worker) bool {
		present = present || !w.State.Gone()
		if w.State.InService() && model.HasLabels(w, d.require) {
			labeled, room = true, room+capacity(model.FreeOf(w.Offer, model.Usage{}), d.profile)
		}
		return room < d.count
	})
	switch {
	case !present || room >= d.count:
		return ""
	case !labeled && len(d.require) > 0:
		return fmt.Sprintf("no worker in service has the labels that %s requires: %s", d.what, pairs(d.require))
	}
	return fmt.Sprintf("the workers in service have no room for %s even when idle (%s per process)",
		d.what, describeAmount(d.profile.Amount(max(d.profile.Cores, 1))))
}

func describeAmount(a model.Amount) string {
	text := fmt.Sprintf("cores=%d memory=%s %s", a.Cores, model.FormatMemory(a.MemoryMiB), pairs(a.Resources))
	return strings.TrimSpace(text)
}

func pairs[V any](m map[string]V) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, fmt.Sprint(key, "=", m[key]))
	}
	return strings.Join(list, " ")
}
