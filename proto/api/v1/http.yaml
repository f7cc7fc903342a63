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
