package web

import (
	"context"
	"fmt"
	"net/http"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/api/jobspec"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// This file implements the service Schedules of api.proto.

const (
	// schedulePattern matches the results of api.ScheduleRef.Path.
	schedulePattern = "/schedules/{user}/{name}"
	exampleSchedule = `{"cron": "0 2 * * *", "job": {"name": "nightly", "command": ["echo", "hello"]}}`
)

// ScheduleDetail is the response of /v1/schedules/{user}/{name}.
type ScheduleDetail struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Schedule  api.ScheduleView `json:"schedule"`
}

func scheduleActions() []model.ScheduleAction {
	return []model.ScheduleAction{
		model.SchedulePause, model.ScheduleResume, model.ScheduleDelete,
		model.ScheduleStopBackfill, model.ScheduleDismissBackfill,
	}
}

func (h *Handler) v1Schedules(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	return servePage(w, r, func(page api.Page) (api.SchedulesView, error) {
		return h.cfg.Source.Schedules(readerOf(r), api.SchedulesRequest{User: r.URL.Query().Get("user"), Page: page})
	})
}

func (h *Handler) v1Schedule(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	v, err := h.findSchedule(r)
	if err != nil {
		return err
	}
	return writeJSON(w, ScheduleDetail{Version: api.ViewVersion, Staleness: s.Cluster.Staleness, Schedule: v})
}

func (h *Handler) v1SetSchedule(w http.ResponseWriter, r *http.Request) error {
	var in apiv1.SetScheduleRequest
	if err := readRequest(w, r, &in, exampleSchedule); err != nil {
		return err
	}
	submission, warning, err := h.scheduledJobOf(&in)
	if err != nil {
		return err
	}
	s, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return err
	}
	if len(in.GetAlsoAfter()) > 0 && s.Cluster.FeatureLevel < api.JoinLevel { // an older leader would drop them
		return model.RejectFeatureLevel.Err(fmt.Sprintf("also_after needs feature level %d: upgrade all masters, "+
			"then run `hearth operator upgrade finalize`", api.JoinLevel))
	}
	req := api.SetScheduleRequest{
		Submission: submission, Cron: in.GetCron(), TimeZone: in.GetTimeZone(), After: in.GetAfter(),
		AlsoAfter: in.GetAlsoAfter(),
	}
	resp, err := write(h, r, requestID(readerOf(r), h.tokenOf(r), &in), rpc.MasterClient.SetSchedule, req)
	if err != nil {
		return err
	}
	warnings := attention.ScheduleWarnings(resp.Schedule, submission, s.KillGraceMs, s.Taken)
	setWarning(w, append(warnings, warning, resp.Warning, resp.ActiveRunWarning())...)
	return writeJSON(w, resp)
}

// scheduledJobOf converts the job of a schedule like one that is submitted directly, except that its new directory
// is read-only by default.
func (h *Handler) scheduledJobOf(in *apiv1.SetScheduleRequest) (_ model.JobSpec, warning string, _ error) {
	job := in.GetJob()
	switch {
	case job == nil:
		return model.JobSpec{}, "", invalid("job: must be set; send a body such as %s", exampleSchedule)
	case in.GetCron() == "" && in.GetAfter() == "":
		return model.JobSpec{}, "", invalid("cron: must not be empty; send a body such as %s", exampleSchedule)
	case job.GetRequestId() != "":
		return model.JobSpec{}, "", invalid("request_id: applies to the whole request; move it next to cron")
	case jobspec.GivenName(job) == "":
		return model.JobSpec{}, "", invalid("name: a schedule is identified by the name of its job; set name in job")
	}
	if job.Scratch == nil && job.GetSpark().GetConf()[sparkconf.Scratch] == "" {
		job.Scratch = new(false)
	}
	return h.submittedJob(job)
}

func (h *Handler) v1RunSchedule(w http.ResponseWriter, r *http.Request) error {
	var in apiv1.RunScheduleRequest
	if err := readOptionalRequest(w, r, &in); err != nil {
		return err
	}
	if in.GetUser() != "" || in.GetName() != "" {
		return invalid("user and name belong in the path, not in the body")
	}
	ref := scheduleRefOf(r)
	in.User, in.Name = ref.User, ref.Name
	req := api.RunScheduleRequest{
		Schedule: ref, For: in.GetFor(), From: in.GetFrom(), To: in.GetTo(), Only: in.GetOnly(),
		Missing: in.GetMissing(), DryRun: in.GetDryRun(),
	}
	resp, err := write(h, r, requestID(readerOf(r), h.tokenOf(r), &in), rpc.MasterClient.RunSchedule, req)
	if err != nil {
		return err
	}
	return writeJSON(w, resp)
}

func (h *Handler) v1ChangeSchedule(action model.ScheduleAction) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := checkNoBody(r, string(action)); err != nil {
			return err
		}
		if err := h.applyToSchedule(r, action); err != nil {
			return err
		}
		return writeJSON(w, &apiv1.ChangeScheduleResponse{})
	}
}

// v1Webhooks makes an RPC, because only the leader knows the state of deliveries.
func (h *Handler) v1Webhooks(w http.ResponseWriter, r *http.Request) error {
	var list api.WebhooksView
	err := h.asSender(r, func(ctx context.Context, master rpc.MasterClient, _ rpc.CallInfo) (err error) {
		list, err = master.Webhooks(ctx)
		return err
	})
	if err != nil {
		return err
	}
	return writeJSON(w, list)
}
