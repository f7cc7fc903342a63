package gateway

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
)

// withAccelerator returns spec with a note on its accelerator, for `hearth job show`. credential is the driver's
// attempt or token, or empty.
func (g *Gateway) withAccelerator(spec model.JobSpec, credential string) model.JobSpec {
	outcome := comet.OutcomeOf(spec.Spark)
	inClientMode := !model.IsDriver(model.JobID(credential))
	if inClientMode && comet.ModeOf(g.cfg.Drivers.Defaults()) != comet.Off {
		outcome.Reason = "the driver runs in client mode"
	}
	if outcome == (comet.Outcome{}) {
		return spec
	}
	spec = spec.Clone()
	spec.Spark.Sizing = outcome.AddNote(spec.Spark.Sizing)
	return spec
}
