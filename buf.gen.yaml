version: v2
plugins:
  - local: .cache/tools/bin/protoc-gen-go
    out: proto
    opt: paths=source_relative
  - local: .cache/tools/bin/protoc-gen-go-grpc
    out: proto
    opt: paths=source_relative
    exclude_types:
      - hearth.api.v1.Jobs # served only over HTTP
      - hearth.api.v1.Schedules
      - hearth.api.v1.Workers
  - local: .cache/tools/bin/protoc-gen-openapiv2
    out: proto
    types:
      - hearth.api.v1.Jobs
      - hearth.api.v1.Schedules
      - hearth.api.v1.Workers
      - hearth.api.v1.ErrorResponse
    strategy: all
    opt:
      - grpc_api_configuration=proto/api/v1/http.yaml
      - openapi_configuration=proto/api/v1/openapi.yaml
      - json_names_for_fields=false
      - openapi_naming_strategy=simple
      - simple_operation_ids=true
      - disable_default_errors=true
inputs:
  - directory: .
