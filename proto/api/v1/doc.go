// Package apiv1 holds the generated messages and the OpenAPI document of the HTTP API.
package apiv1

import _ "embed"

// OpenAPI is the OpenAPI 2.0 document that `make proto` generates from api.proto.
//
//go:embed api.swagger.json
var OpenAPI string
