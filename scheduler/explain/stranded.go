package explain

import (
	"fmt"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// strandedOutput names one executor on each worker that has output which the drivers of apps cannot see.
func (x *Explainer) strandedOutput(apps ...*model.Job) (out []api.WhyReason) {
	named := map[model.WorkerID]bool{}
	for _, a := range apps {
		if a.Spec.Kind != model.KindSpark || !x.opt.Reader.Sees(api.OwnershipOf(a)) {
			continue
		}
		for _, e := range a.Finished {
			i := strings.Index(e.Reason, diagnose.StrandedOutput)
			if i >= 0 && !named[e.Worker] && len(out) < maxNamed {
				named[e.Worker] = true
				out = append(out, x.processReason(api.WhyStrandedOutput, e, e.Reason[i:]))
			}
		}
	}
	return out
}

// endingExecutors says that a terminated driver's explanation is incomplete. Workers find stranded output when an
// executor exits, which can be after the driver.
func (x *Explainer) endingExecutors(d *model.Job, apps []*model.Job) []api.WhyReason {
	n := 0
	for _, a := range apps {
		x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
			if a.Spec.Kind == model.KindSpark && e.Worker != d.Worker {
				n++
			}
			return true
		})
	}
	if n == 0 {
		return nil
	}
	text := fmt.Sprintf("%s still stopping on other workers, so this explanation may be incomplete",
		isAre(n, "executor"))
	return []api.WhyReason{{Code: api.WhyEnding, Have: int64(n), Text: text}}
}
