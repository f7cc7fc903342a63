package fsm

import (
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file maps the commands for drivers to those for all jobs.

func (t *tx) submitDriver(c *replogv1.Command, p *replogv1.SubmitDriver) Result {
	return t.submit(c, &model.Job{Spec: codec.DriverSpecFromProto(p.GetSpec()), Key: model.Secret(p.GetKey())})
}

func (t *tx) placeDrivers(p *replogv1.PlaceDrivers) Result {
	res := Result{Placements: make([]PlacementResult, 0, len(p.GetPlacements()))}
	for _, pp := range p.GetPlacements() {
		placement := codec.DriverPlacementFromProto(pp)
		if d, ok := t.findJob(placement.Job); ok && d.IsDriver() {
			placement.Cores, placement.MemoryMiB = d.Spec.Profile.Cores, d.Spec.Profile.MemoryMiB
		}
		res.Placements = append(res.Placements, t.place(placement, 1))
	}
	return res
}
