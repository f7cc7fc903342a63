# Maps the methods of api.proto to HTTP paths.
type: google.api.Service
config_version: 3

http:
  rules:
    - selector: hearth.api.v1.Apps.Submit
      post: /v1/apps
      body: "*"
    - selector: hearth.api.v1.Apps.Status
      get: /v1/apps/{id}
    - selector: hearth.api.v1.Apps.Kill
      post: /v1/apps/{id}/kill
    - selector: hearth.api.v1.Apps.Rerun
      post: /v1/apps/{id}/rerun
      body: "*"
    - selector: hearth.api.v1.Apps.JobSubmission
      get: /v1/apps/{id}/submission
    - selector: hearth.api.v1.Apps.ListWebhooks
      get: /v1/webhooks
    - selector: hearth.api.v1.Apps.Logs
      get: /v1/logs/{app}/{executor}/{stream}
      response_body: text
    - selector: hearth.api.v1.Drivers.SubmitDriver
      post: /v1/drivers
      body: "*"
    - selector: hearth.api.v1.Drivers.DriverStatus
      get: /v1/drivers/{id}
    - selector: hearth.api.v1.Drivers.KillDriver
      post: /v1/drivers/{id}/kill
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
    - selector: hearth.api.v1.Schedules.PauseSchedule
      post: /v1/schedules/{user}/{name}/pause
    - selector: hearth.api.v1.Schedules.ResumeSchedule
      post: /v1/schedules/{user}/{name}/resume
    - selector: hearth.api.v1.Schedules.DeleteSchedule
      post: /v1/schedules/{user}/{name}/delete
