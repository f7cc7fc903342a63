# The parts of the OpenAPI document that api.proto does not express.
openapiOptions:
  file:
    - file: api/v1/api.proto
      option:
        info:
          title: Hearth HTTP API
          version: v1
          description: >-
            Responses have further fields, which may change in any release. A field that is empty may be absent.
        securityDefinitions:
          security:
            token:
              type: TYPE_API_KEY
              in: IN_HEADER
              name: Authorization
              description: The word Bearer, a space and an access token.
        security:
          - securityRequirement:
              token: {}
        responses:
          default:
            description: An error.
            schema:
              jsonSchema:
                ref: .hearth.api.v1.ErrorResponse
  method:
    - method: hearth.api.v1.Jobs.Logs
      option:
        produces: [text/plain]
  message:
    - message: hearth.api.v1.SetScheduleRequest
      option:
        jsonSchema:
          required: [cron, job]
