// Package openapitest reads which JSON Hearth promises to keep, and checks Go types against that.
//
// The OpenAPI document describes the messages, and docs/reference/compatibility.md says which commands print them.
package openapitest
