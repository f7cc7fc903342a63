// Package api defines what users exchange with a cluster: the requests and responses of package
// client, and the views that the CLI, the web UI and the HTTP API print as JSON. Reader removes from a
// view what its user may not see.
//
// The types are plain structs. Package rpc/convert maps them to protobuf.
package api
