# Maps the methods of api.proto to HTTP paths.
type: google.api.Service
config_version: 3

http:
  rules:
    - selector: hearth.api.v1.Jobs.Submit
      post: /v1/jobs
      body: "*"
    - selector: hearth.api.v1.Jobs.List
      get: /v1/jobs
    - selector: hearth.api.v1.Jobs.Why
      get: /v1/jobs/{id}/why
    - selector: hearth.api.v1.Jobs.Status
      get: /v1/jobs/{id}
    - selector: hearth.api.v1.Jobs.Kill
      post: /v1/jobs/{id}/kill
    - selector: hearth.api.v1.Jobs.Rerun
      post: /v1/jobs/{id}/rerun
      body: "*"
    - selector: hearth.api.v1.Jobs.JobSubmission
      get: /v1/jobs/{id}/submission
    - selector: hearth.api.v1.Jobs.ListWebhooks
      get: /v1/webhooks
    - selector: hearth.api.v1.Jobs.Logs
      get: /v1/logs/{job}/{executor}/{stream}
      response_body: text
    - selector: hearth.api.v1.Schedules.SetSchedule
      post: /v1/schedules
      body: "*"
    - selector: hearth.api.v1.Schedules.ListSchedules
      get: /v1/schedules
    - selector: hearth.api.v1.Schedules.ScheduleStatus
      get: /v1/schedules/{user}/{name}
    - selector: hearth.api.v1.Schedules.ScheduleSubmission
      get: /v1/schedules/{user}/{name}/submission
    - selector: hearth.api.v1.Schedules.RunSchedule
      post: /v1/schedules/{user}/{name}/run
      body: "*"
    - selector: hearth.api.v1.Schedules.StopBackfill
      post: /v1/schedules/{user}/{name}/stop-backfill
    - selector: hearth.api.v1.Schedules.DismissBackfill
      post: /v1/schedules/{user}/{name}/dismiss-backfill
    - selector: hearth.api.v1.Schedules.PauseSchedule
      post: /v1/schedules/{user}/{name}/pause
    - selector: hearth.api.v1.Schedules.ResumeSchedule
      post: /v1/schedules/{user}/{name}/resume
    - selector: hearth.api.v1.Schedules.DeleteSchedule
      post: /v1/schedules/{user}/{name}/delete
    - selector: hearth.api.v1.Workers.ListWorkers
      get: /v1/workers
