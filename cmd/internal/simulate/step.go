package simulate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func (w *world) addWorker(id string, o model.Offer) error {
	if _, known := w.workers[id]; known {
		return fmt.Errorf("%w: worker %q already exists", model.ErrInvalid, id)
	}
	if err := o.Validate(); err != nil {
		return err
	}
	w.seq++
	register := &replogv1.RegisterWorker{Id: id, Incarnation: w.seq, BootId: "boot", Offer: codec.OfferToProto(o)}
	_, err := w.commit(&replogv1.Command{
		Principal: id,
		Kind:      &replogv1.Command_RegisterWorker{RegisterWorker: register},
	})
	if err == nil {
		w.workers[id] = w.seq
	}
	return err
}

func (w *world) removeWorker(id string) error {
	incarnation, known := w.workers[id]
	if !known {
		return fmt.Errorf("%w: unknown worker %q", model.ErrInvalid, id)
	}
	delete(w.workers, id)
	leave := &replogv1.LeaveWorker{Id: id, Incarnation: incarnation, Reason: "removed"}
	_, err := w.commit(&replogv1.Command{Principal: id, Kind: &replogv1.Command_LeaveWorker{LeaveWorker: leave}})
	return err
}

func (w *world) submitApp(name string, spec model.JobSpec) error {
	if _, twice := w.apps[name]; twice {
		return fmt.Errorf("%w: application %q was already submitted", model.ErrInvalid, name)
	}
	res, err := w.commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
		Spec: codec.SpecToProto(spec), Token: appToken,
	}}})
	if err != nil {
		return err
	}
	w.apps[name], w.names[string(res.Job)] = res.Job, name
	w.appOrder = append(w.appOrder, name)
	return nil
}

func (w *world) request(name string, totals map[int]int, profiles map[int]any) error {
	a, err := w.app(name)
	if err != nil {
		return err
	}
	set := &replogv1.SetTargets{App: string(a.ID), Token: appToken}
	for _, id := range slices.Sorted(maps.Keys(totals)) {
		_, known := a.Profiles[id]
		if _, given := profiles[id]; !known && !given {
			return fmt.Errorf("%w: totals: application %q has no profile %d; define it in profiles",
				model.ErrInvalid, name, id)
		}
		set.Totals = append(set.Totals, &replogv1.ProfileCount{Id: int32(id), Count: int32(totals[id])})
	}
	for _, id := range slices.Sorted(maps.Keys(profiles)) {
		p, err := readProfile(profiles[id], a.Spec.Profile)
		if err == nil {
			err = p.Validate()
		}
		if err != nil {
			return fmt.Errorf("profile %d: %w", id, err)
		}
		set.Profiles = append(set.Profiles, &replogv1.NumberedProfile{Id: int32(id), Profile: codec.ProfileToProto(p)})
	}
	_, err = w.commit(&replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: set}})
	return err
}

// killExecutors kills the listed executors and ignores those that are not live.
func (w *world) killExecutors(name string, ids []int64) error {
	a, err := w.app(name)
	if err != nil {
		return err
	}
	kill := &replogv1.KillExecutors{Job: string(a.ID), Reason: "killed"}
	for _, id := range ids {
		if id >= 0 && id < int64(a.NextExecutor) {
			kill.Executors = append(kill.Executors, int32(id))
		}
	}
	if _, err := w.commit(&replogv1.Command{Kind: &replogv1.Command_KillExecutors{KillExecutors: kill}}); err != nil {
		return err
	}
	return w.reap(a.ID)
}

func (w *world) finishApp(name string) error {
	a, err := w.app(name)
	if err != nil {
		return err
	}
	_, err = w.commit(&replogv1.Command{Kind: &replogv1.Command_FinishApp{FinishApp: &replogv1.FinishApp{
		App: string(a.ID), Token: appToken, State: string(model.JobFinished), Reason: "finished",
	}}})
	if err != nil {
		return err
	}
	return w.reap(a.ID)
}

func (w *world) submitDriver(name string, spec model.JobSpec) error {
	if _, twice := w.drivers[name]; twice {
		return fmt.Errorf("%w: driver %q was already submitted", model.ErrInvalid, name)
	}
	res, err := w.commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
		Spec: codec.SpecToProto(spec),
	}}})
	if err != nil {
		return err
	}
	w.drivers[name], w.names[string(res.Job)] = res.Job, name
	w.driverOrder = append(w.driverOrder, name)
	return nil
}

// finishDriver makes a driver exit with code 0. A queued driver has no process, so it is killed and
// reported as finished.
func (w *world) finishDriver(name string) error {
	d, err := w.activeJob("driver", name, w.drivers)
	if err != nil {
		return err
	}
	if e, running := w.state.View().Attempt(d); running {
		return w.report(e, model.ExecutorExited)
	}
	_, err = w.commit(&replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{
		Job: string(d.ID), Reason: "finished before it was placed",
	}}})
	return err
}
