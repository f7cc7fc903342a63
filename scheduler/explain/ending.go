package explain

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// endingExecutors says that a terminated driver's explanation is incomplete. Workers find a failed task when its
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
